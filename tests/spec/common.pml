/* Definitions that both models use. A model defines N, the number of nodes, before it includes them. */

#define FOLLOWER  0
#define CANDIDATE 1
#define LEADER    2

#define EACH(i)    for (i : 0 .. N - 1)
#define PAIR(a, b) ((a) * N + (b))

/* Spin prints the text of a failed assertion, so each property has a variable with its name. */
#define CHECK(property, condition) property = (condition); assert(property)

/* The process `init` has the id 0. It starts a process for each node, and then one for each direction of
 * each link. */
#define THIS_NODE (_pid - 1)
#define SENDER    ((_pid - 1 - N) / (N - 1))
#define RECEIVER  ((SENDER + 1 + (_pid - 1 - N) % (N - 1)) % N)

#define START_PROCESSES                                                  \
    do :: _nr_pr < 1 + N -> run node() :: else -> break od;              \
    do :: _nr_pr < 1 + N * N -> run link() :: else -> break od
