/* The exit codes of holdfastctl. Control socket commands and the offline commands of
 * holdfastd return the same codes. */
#ifndef HF_BASE_EXIT_CODE_H
#define HF_BASE_EXIT_CODE_H

enum control_exit {
    EXIT_DONE = 0,
    EXIT_FAILED = 1,
    EXIT_USAGE = 2,     /* Wrong usage or a missing confirmation. Nothing was changed. */
    EXIT_NO_LEADER = 3, /* There was no leader or no quorum before the deadline. */
    EXIT_NOT_FOUND = 4,
    /* The object to create already exists, or a running node has the object open. */
    EXIT_EXISTS = 5,
    EXIT_REFUSED = 7, /* The request is valid but not possible in the current state. */
    EXIT_DENIED = 8,  /* The caller lacks the permission. */
};

#endif
