/* Models membership changes on four nodes, with restarts and the loss of a log. It follows raft/change.c,
 * raft/rlog_submit.c and send_limit(). README.md explains the notation and the options. Names such as G2 and
 * SETTLED are rules in docs/internals/raft.md, and the option NO_x removes the rule x.
 *
 * Every entry has is_sync, so a power failure is the same as a restart. A node that is not a voter is a
 * standby. Each term has one candidate, and a leader that campaigns has restarted. */
#define N 4
#ifndef VOTERS
#define VOTERS 7
#endif
#ifndef LOST_LOGS
#define LOST_LOGS 0
#endif
#if TERMS < 1 || TERMS > 3 || CHANGES < 1 || TERMS + CHANGES > 5
#error "TERMS must be 1 to 3, CHANGES at least 1, and their sum at most 5"
#endif

#include "common.pml"

/* A set of nodes has one bit for each node. */
#define ALL_NODES      15
#define IN(n, set)     (((set) >> (n)) & 1)
#define SIZE(set)      (IN(0, set) + IN(1, set) + IN(2, set) + IN(3, set))
#define QUORUM(set, v) (2 * SIZE((set) & (v)) > SIZE(v))

/* A log is an integer with six bits for each entry, and the first entry in the lowest bits. An entry is 16
 * times its term, plus the set of voters from that entry on. */
#define ENTRY(l, i)  (((l) >> (6 * ((i) - 1))) & 63)
#define PREFIX(l, i) ((l) & ((1 << (6 * (i))) - 1))
#define LENGTH(l)    (((l) > 0) + ((l) > 63) + ((l) > 4095) + ((l) > 262143) + ((l) > 16777215))
#define HAS(l, p)    (PREFIX(l, LENGTH(p)) == (p))

#define TERM_AT(n, i)    (ENTRY(log[n], i) / 16)
#define VOTERS_AT(n, i)  (ENTRY(log[n], i) % 16)
#define VOTERS_OF(n)     (last[n] == 0 -> 0 : VOTERS_AT(n, last[n]))
#define COMMITTED_VOTERS (ENTRY(confirmed, LENGTH(confirmed)) % 16)
/* A position is 8 times the last term plus the last index, so a more recent log has a higher position. */
#define POSITION(n)      (last[n] == 0 -> 0 : TERM_AT(n, last[n]) * 8 + last[n])

#ifdef NO_STANDBY
#define MAY_VOTE(n) (!IN(n, rejoining) && IN(n, VOTERS_OF(n)))
#else
#define MAY_VOTE(n) (!IN(n, rejoining))
#endif

/* --- The state of each node --- */

int log[N];
byte last[N], commit[N], term[N], role[N];
byte target[N], target_term[N]; /* The recovery target and the term of its leader, or 0. */
byte match[N * N];              /* On a leader, the match index. On a candidate, 1 for a vote. */
byte rejoining;                 /* The set of nodes under rule GATE_STRICT. */

/* --- The history, which only the bounds and the checks use --- */

byte highest_term = 1;
byte changes, losses;
int confirmed;       /* The longest committed log. */
byte confirmed_term; /* The term in which that log was committed. */

/* Hidden variables are not part of the state, so a step must set them before it reads them. */
hidden int i, j, k, set, voters, up, ok, is_quorum, prefix;
hidden byte one_history, leader_has_confirmed, all_nodes_can_elect, majority_can_elect;

/* --- Operations. Spin needs a statement after a loop, which explains each `skip`. --- */

inline follow(n) {
    EACH(i) { match[PAIR(n, i)] = 0 }
    role[n] = FOLLOWER;
    commit[n] = 0
}

inline learn_term(n, t) {
    term[n] = t;
    follow(n)
}

inline append(n, entry) {
    log[n] = log[n] | ((entry) << (6 * last[n]));
    last[n]++
}

/* Sets k to the index of the newest configuration of n. */
inline find_newest_change(n) {
    k = last[n];
    do
    :: k > 1 && VOTERS_AT(n, k) == VOTERS_AT(n, k - 1) -> k--
    :: else -> break
    od;
    skip
}

/* If the candidate n has a majority, it leads with this commit index and appends its barrier. */
inline lead(n, commit_index) {
    set = 1 << n;
    EACH(i) { set = set | (match[PAIR(n, i)] << i) }
    voters = VOTERS_OF(n);
    if
    :: QUORUM(set, voters) ->
        printf("%d leads term %d with the voters %d\n", n, term[n], voters);
        follow(n);
        role[n] = LEADER;
        commit[n] = commit_index;
        append(n, 16 * term[n] + voters)
    :: else
    fi
}

/* The leader n promotes or demotes the nodes in the set `who`, if rlog_change_next() and
 * rlog_change_members() allow that. `set` becomes the nodes that are up to date. A node that has lost its log
 * is disconnected until it has exchanged positions with the leader. */
inline change(n, who) {
    find_newest_change(n);
    voters = VOTERS_OF(n) ^ (who);
    set = 1 << n;
    EACH(i) { set = set | ((match[PAIR(n, i)] >= k && (!IN(i, rejoining) || target[i] != 0)) << i) }
#ifndef NO_ELECTABLE
    set = set & ~rejoining;
#endif
    ok = commit[n] >= k && !IN(n, who);
    ok = ok && (voters & (who) & rejoining) == 0; /* Rule PROMOTE. */
#ifndef NO_G2
    ok = ok && TERM_AT(n, commit[n]) == term[n];
#endif
#ifndef NO_SETTLED
    ok = ok && QUORUM(set, voters) && (voters & (who) & ~set) == 0;
#endif
#ifdef SHRINK
    ok = ok && (voters & (who)) == 0;
#endif
    if
    :: ok ->
        printf("%d proposes the voters %d\n", n, voters);
        changes++;
        append(n, 16 * term[n] + voters)
    :: else
    fi
}

/* Sets is_quorum if the nodes in `up` that may vote are a majority of the committed voters, and of the newer
 * voters of each node in the set `holders`. */
inline check_quorum(holders) {
    voters = COMMITTED_VOTERS;
    is_quorum = QUORUM(up & ~rejoining, voters);
    EACH(j) {
        voters = VOTERS_OF(j);
        is_quorum = is_quorum && (!IN(j, holders) || !HAS(log[j], confirmed) || QUORUM(up & ~rejoining, voters))
    }
    skip
}

/* Sets ok if one of the nodes in `up` can win an election among them, as if they had all just restarted. */
inline can_elect() {
    ok = 0;
    EACH(j) {
        set = 1 << j;
        voters = VOTERS_OF(j);
        EACH(i) { set = set | ((MAY_VOTE(i) && POSITION(j) >= POSITION(i)) << i) }
        ok = ok || IN(j, up & voters & ~rejoining) && QUORUM(set & up, voters)
    }
    skip
}

/* --- The steps of the node n --- */

#define n THIS_NODE
#define MAY_CHANGE (role[n] == LEADER && changes < CHANGES)
proctype node() {
end: do
    /* A candidate has learned the highest term, and takes the next one. */
    :: d_step { highest_term < TERMS && IN(n, VOTERS_OF(n)) && !IN(n, rejoining) ->
        highest_term++;
        printf("%d campaigns in term %d\n", n, highest_term);
        learn_term(n, highest_term);
        role[n] = CANDIDATE }

    /* A new leader has just restarted and knows only of the commit of entry 1, or it knows of every commit. */
    :: d_step { role[n] == CANDIDATE -> lead(n, 1) }
    :: d_step { role[n] == CANDIDATE && LENGTH(confirmed) > 1 && HAS(log[n], confirmed) -> lead(n, LENGTH(confirmed)) }

    :: d_step { MAY_CHANGE -> change(n, 1 << 0) }
    :: d_step { MAY_CHANGE -> change(n, 1 << 1) }
    :: d_step { MAY_CHANGE -> change(n, 1 << 2) }
    :: d_step { MAY_CHANGE -> change(n, 1 << 3) }
#ifdef NO_ONE_VOTER
    :: d_step { MAY_CHANGE -> change(n, 1 << 1 | 1 << 2) }
#endif

    /* The leader commits its next entry of this term. */
    :: d_step { role[n] == LEADER && commit[n] < last[n] ->
        k = commit[n] + 1;
        do
        :: TERM_AT(n, k) != term[n] -> k++
        :: else -> break
        od;
        set = 1 << n;
        EACH(i) { set = set | ((match[PAIR(n, i)] >= k) << i) }
        voters = VOTERS_OF(n);
        if
        :: QUORUM(set, voters) ->
            printf("%d commits entry %d\n", n, k);
            commit[n] = k;
            prefix = PREFIX(log[n], k);
            CHECK(one_history, HAS(prefix, confirmed) || HAS(confirmed, prefix));
            if
            :: prefix > confirmed -> confirmed = prefix; confirmed_term = term[n]
            :: else
            fi
        :: else
        fi }

    /* A log is lost only while every configuration in use can spare it. */
    :: d_step { losses < LOST_LOGS ->
        up = ALL_NODES & ~(1 << n);
        check_quorum(ALL_NODES);
        if
        :: is_quorum ->
            printf("%d LOSES ITS LOG\n", n);
            losses++;
            follow(n);
            log[n] = 0;
            last[n] = 0;
            rejoining = rejoining | (1 << n)
        :: else
        fi }
    od
}
#undef n

/* --- The steps in which the node b receives a message from the node a --- */

#define a SENDER
#define b RECEIVER
#define A_LEADS_B (role[a] == LEADER && term[a] >= term[b])
proctype link() {
end: do
    :: d_step { role[a] == CANDIDATE && term[b] < term[a] && IN(b, VOTERS_OF(a)) && MAY_VOTE(b) &&
                POSITION(a) >= POSITION(b) ->
        printf("%d votes for %d\n", b, a);
        learn_term(b, term[a]);
        match[PAIR(a, b)] = 1 }

    /* The follower receives, stores and acknowledges the first entry that it lacks, which is j. */
    :: d_step { A_LEADS_B && match[PAIR(a, b)] < last[a] && (!IN(b, rejoining) || target_term[b] == term[a]) ->
        j = 1;
        do
        :: j < last[a] && ENTRY(log[a], j) == ENTRY(log[b], j) -> j++
        :: else -> break
        od;
        find_newest_change(a);
#ifdef NO_DEMOTED
        ok = 1;
#else
        ok = !(k > commit[a] && j >= k && IN(b, VOTERS_AT(a, commit[a])) && !IN(b, VOTERS_OF(a)));
#endif
        if
        :: ok ->
            printf("%d stores entry %d from %d\n", b, j, a);
            learn_term(b, term[a]);
            log[b] = PREFIX(log[a], j);
            last[b] = j;
            match[PAIR(a, b)] = j
        :: else
        fi }

    /* The nodes exchange their positions. The leader follows rule LOST_TAIL, and the follower GATE_END. */
    :: d_step { A_LEADS_B && IN(b, rejoining) && target_term[b] != term[a] ->
        printf("%d must catch up to entry %d\n", b, last[a]);
        learn_term(b, term[a]);
        match[PAIR(a, b)] = 0;
        target[b] = last[a];
        target_term[b] = term[a] }
    :: d_step { A_LEADS_B && target[b] != 0 && commit[a] >= target[b] &&
                PREFIX(log[a], target[b]) == PREFIX(log[b], target[b]) ->
        printf("%d has recovered\n", b);
        rejoining = rejoining & ~(1 << b);
        target[b] = 0;
        target_term[b] = 0 }
    od
}

/* --- The first state, and the checks of every state --- */

/* Node 0 starts as the leader of term 1, and all nodes have its first entry. */
init {
    atomic {
        d_step {
            EACH(j) {
                append(j, 16 * 1 + VOTERS);
                term[j] = 1;
                match[PAIR(0, j)] = j > 0
            }
            role[0] = LEADER;
            commit[0] = 1;
            confirmed = log[0];
            confirmed_term = 1
        }
        START_PROCESSES
    }
end: do
    :: d_step {
        EACH(j) {
            CHECK(leader_has_confirmed, role[j] != LEADER || term[j] < confirmed_term || HAS(log[j], confirmed))
        }
#ifdef ELECT_ALL
        up = ALL_NODES;
        can_elect();
        CHECK(all_nodes_can_elect, ok);
#endif
#ifdef ELECT
        /* The node k stays down. */
        EACH(k) {
            up = ALL_NODES & ~(1 << k);
            check_quorum(up);
            can_elect();
            if
            :: is_quorum && !ok -> printf("%d stays DOWN\n", k); CHECK(majority_can_elect, 0)
            :: else
            fi
        }
#endif
        skip
    }
    od
}
