/* base/debug_assert.h: an assertion that only debug builds evaluate.
 *
 * It is for invariants that the tests should watch, but that are costly to check or do not justify
 * stopping a host. Use ASSERT if continuing would corrupt data. */
#ifndef BASE_DEBUG_ASSERT_H
#define BASE_DEBUG_ASSERT_H

#include "base/assert.h"

#ifdef NDEBUG
#define DEBUG_ASSERT(expression) ASSERT(1 || (expression))
#else
#define DEBUG_ASSERT(expression) ASSERT(expression)
#endif

#endif
