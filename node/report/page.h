/* node/report/page.h: the status page: page.html, which the build puts into the daemon. Loop
 * thread. */
#ifndef NODE_PAGE_H
#define NODE_PAGE_H

#include <stddef.h>

extern const unsigned char page_html[];
extern const size_t page_html_size;

/* The page's Content-Security-Policy. A browser runs only the page's own script and style, known by
 * their hashes, whatever text from other hosts may hold, and asks this host alone. */
const char *page_policy(void);

#endif
