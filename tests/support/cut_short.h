/* tests/support/cut_short.h: kills a function between two of its disk operations. */
#ifndef SUPPORT_CUT_SHORT_H
#define SUPPORT_CUT_SHORT_H

/* Calls @work in a child process, which is killed at disk operation number @step, counted from 0.
 * Returns false if @work finished earlier; it must then have returned 0. */
bool cut_short(int step, int (*work)(void));

#endif
