/* base/text/errno_name.h: the names of errno values, which only glibc provides. */
#ifndef BASE_TEXT_ERRNO_NAME_H
#define BASE_TEXT_ERRNO_NAME_H

/* Returns a name such as "EIO", or NULL if @error is not an error of Linux. */
const char *errno_name(int error);

#endif
