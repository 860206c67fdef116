/* Models the replicated log with fixed members: both kinds of commit, process crashes, power failures, lost
 * disks and the recovering state. README.md explains the notation and the options. Names such as R1 and GATE
 * are rules in docs/internals/raft.md, and the option NO_x removes the rule x.
 *
 * A node that is down or cut off is one that takes no step. The model has no messages in flight. Where a
 * message could be late, it takes the worst case instead: an acknowledgement counts at once and for the rest
 * of the term, and a recovering node believes the lowest position that a peer has had since the node started. */
#ifndef N
#define N 3
#endif
#ifndef COMMANDS
#define COMMANDS 1
#endif
#ifndef POWER_CUTS
#define POWER_CUTS 31
#endif
#ifndef CANDIDATES
#define CANDIDATES 31
#endif
#if (DURABILITY != 1 && DURABILITY != 2) || TERMS < 1 || TERMS + COMMANDS > 7 || N > 5
#error "DURABILITY must be 1 or 2, TERMS at least 1, TERMS + COMMANDS at most 7, and N at most 5"
#endif
#if DURABILITY == 2
/* Durability 2 must survive the worst case, in which the grace period ends at once and a disk hangs. */
#define NO_GATE
#define HUNG_DISK
#endif
#ifdef SNAPSHOTS
#define APPLY
#endif

#include "common.pml"

/* A log is an integer with four bits for each entry, and the first entry in the lowest bits. An entry is
 * twice its term, plus 1 if it has is_sync. */
#define ENTRY(l, i)  (((l) >> (4 * ((i) - 1))) & 15)
#define PREFIX(l, i) ((l) & ((1 << (4 * (i))) - 1))
#define LENGTH(l)    (((l) > 0) + ((l) > 15) + ((l) > 255) + ((l) > 4095) + ((l) > 65535) + \
                      ((l) > 1048575) + ((l) > 16777215))
#define HAS(l, p)    (PREFIX(l, LENGTH(p)) == (p))

#define TERM_AT(n, i)     (ENTRY(log[n], i) / 2)
#define LACKS_SYNC(n, i)  ((i) > 0 && ENTRY(log[n], i) % 2 == 0)
#define HAS_OWN_COMMIT(n) (role[n] == LEADER && commit[n] > 0 && TERM_AT(n, commit[n]) == term[n])
/* A position is 8 times the last term plus the last index, so a more recent log has a higher position. */
#define POSITION(n)       (last[n] == 0 -> 0 : TERM_AT(n, last[n]) * 8 + last[n])

/* The recovery states, from the mildest to the strictest. */
#define RECOVERED 0
#define CRASHED   1 /* Rule GATE. */
#define REJOINING 2 /* Rule GATE_STRICT. */

/* --- The state of each node --- */

int log[N];         /* The log in memory. */
int written_log[N]; /* The log after a process crash. */
int synced_log[N];  /* The log after a power failure. */
byte last[N], stored[N], synced[N], commit[N], snapshot[N]; /* These are indexes. */
byte installing[N]; /* The term in which a running installation of a snapshot began, or 0. */
byte term[N], has_voted[N], role[N], recovery[N];
byte target[N];     /* The recovery target from an earlier leader, or 0. */
byte heard[N * N];  /* On a recovering node, the position of each peer. */
byte match[N * N];  /* On a leader, a match index above the commit index. On a candidate, 1 for a vote. */

/* --- The history, which only the bounds and the checks use --- */

byte commands;
int confirmed;       /* The longest committed log that must survive. */
byte confirmed_term; /* The term in which that log was committed. */
byte led_terms;      /* One bit for each term that has had a leader. */

/* Hidden variables are not part of the state, so a step must set them before it reads them. */
hidden int i, j, k, count, ok, prefix, goal, new_term;
hidden byte one_leader_per_term, one_history, leader_has_confirmed, some_disk_has_confirmed;
hidden byte majority_has_confirmed, applied_entries_agree, applied_entries_stay, majority_may_vote;

/* --- Operations. Spin needs a statement after a loop, which explains each `skip`. --- */

/* Only the commit of an entry without is_sync can lead to a conflict, so a follower forgets any other. */
inline follow(n) {
#ifdef APPLY
    commit[n] = (LACKS_SYNC(n, commit[n]) -> commit[n] : 0);
#else
    commit[n] = 0;
#endif
    EACH(i) { match[PAIR(n, i)] = 0 }
    role[n] = FOLLOWER
}

inline learn_term(n, t) {
    if
    :: t > term[n] -> term[n] = t; has_voted[n] = 0
    :: else
    fi;
    follow(n)
}

inline append(n, entry) {
    log[n] = log[n] | ((entry) << (4 * last[n]));
    last[n]++
}

/* Sets k to the number of entries that the logs of x and y share. */
inline count_shared(x, y) {
    k = 0;
    do
    :: k < last[x] && ENTRY(log[x], k + 1) == ENTRY(log[y], k + 1) -> k++
    :: else -> break
    od;
    skip
}

/* The leader never forgets an acknowledgement. That omits rule LOST_TAIL, and is the worse case. */
inline acknowledge(n) {
    EACH(j) {
        if
        :: j != n && role[j] == LEADER && term[j] == term[n] ->
            count_shared(j, n);
            k = (stored[n] < k -> stored[n] : k);
            if
            :: k > commit[j] && k > match[PAIR(j, n)] && TERM_AT(j, k) == term[j] -> match[PAIR(j, n)] = k
            :: else
            fi
        :: else
        fi
    }
    skip
}

/* Writes the log, and acknowledges the entries that are stored then, as report_stored() does. */
inline write(n) {
    written_log[n] = log[n];
    do
#ifdef NO_R3
    :: stored[n] < last[n] -> stored[n]++
#else
    :: stored[n] < last[n] && (stored[n] < synced[n] || LACKS_SYNC(n, stored[n] + 1)) -> stored[n]++
#endif
    :: else -> break
    od;
    acknowledge(n)
}

/* A rejoining node uses only the position of a leader. */
inline set_recovery(n, value) {
    recovery[n] = value;
    EACH(i) {
        heard[PAIR(n, i)] =
            (i != n && (recovery[n] == CRASHED || recovery[n] == REJOINING && role[i] == LEADER) -> POSITION(i) : 0)
    }
    target[n] = 0
}

/* The log of n may have become less recent, and its new report replaces the old one. */
inline report_position(n) {
    EACH(i) {
        if
        :: heard[PAIR(i, n)] > POSITION(n) -> heard[PAIR(i, n)] = POSITION(n)
        :: else
        fi
    }
    skip
}

/* Follows disk_open() and rlog_open(). A restart never makes a recovery milder. */
inline restart(n, at_least) {
    log[n] = written_log[n];
    synced_log[n] = written_log[n];
    last[n] = LENGTH(log[n]);
    stored[n] = last[n];
    synced[n] = last[n];
    commit[n] = snapshot[n];
    installing[n] = 0;
    follow(n);
    report_position(n);
    set_recovery(n, (at_least > recovery[n] -> at_least : recovery[n]))
}

inline quarantine(n) {
    written_log[n] = 0;
    snapshot[n] = 0;
    restart(n, REJOINING)
}

/* Clears ok if n may not vote for a candidate at this position. It follows rlog_recovery_may_vote(). */
inline check_may_vote(n, position) {
    count = 0;
    EACH(i) { count = count + (position >= heard[PAIR(n, i)]) }
#if defined(NO_GATE_STRICT)
    ok = ok && recovery[n] != CRASHED /* The grace period of a rejoining node has ended. */
#elif defined(RELAX_FOR_MAJORITY)
    ok = ok && (recovery[n] == RECOVERED || recovery[n] == CRASHED && count > N / 2)
#else
    ok = ok && (recovery[n] == RECOVERED || recovery[n] == CRASHED && count == N) /* Rule GATE_RELAX. */
#endif
}

/* Sets ok if the recovery states of all nodes except n are milder than `value`. */
inline others_are_milder(n, value) {
    ok = 1;
    EACH(i) { ok = ok && (i == n || recovery[i] < (value)) }
    skip
}

/* Sets ok if the guarantees allow n to lose its log now. */
inline may_lose_log(n) {
    others_are_milder(n, (DURABILITY == 1 -> CRASHED : REJOINING))
}

/* The candidate c starts an election in new_term and gets the vote of v, if both may do that. */
inline campaign(c, v) {
    ok = new_term > term[c] && new_term <= TERMS && (new_term > term[v] || new_term == term[v] && !has_voted[v]);
    check_may_vote(c, POSITION(c));
    check_may_vote(v, POSITION(c));
    if
    :: ok ->
        printf("%d votes for %d in term %d\n", v, c, new_term);
        learn_term(c, new_term);
        learn_term(v, new_term);
        role[c] = CANDIDATE;
        has_voted[c] = 1;
        has_voted[v] = 1;
        match[PAIR(c, v)] = 1
    :: else
    fi
}

/* Checks the entries up to k, which the leader n has just committed, and records those that must survive. */
inline confirm(n) {
    do
    :: DURABILITY == 2 && LACKS_SYNC(n, k) -> k--
    :: else -> break
    od;
    prefix = PREFIX(log[n], k);
    CHECK(one_history, HAS(prefix, confirmed) || HAS(confirmed, prefix));
#if DURABILITY == 2 && !defined(LOSSES)
    count = 0;
    EACH(i) { count = count + (HAS(synced_log[i], prefix) || recovery[i] == REJOINING) }
    CHECK(majority_has_confirmed, prefix <= confirmed || count > N / 2);
#endif
    if
    :: prefix > confirmed -> confirmed = prefix; confirmed_term = term[n]
    :: else
    fi
}

/* Sets `goal` to the lowest recovery target that the leader x can give to y. It follows
 * rlog_recovery_heard(). Any report of the leader's own term is at least at its first entry of that term. */
inline lowest_target(x, y) {
    goal = 1;
    do
    :: TERM_AT(x, goal) != term[x] -> goal++
    :: else -> break
    od;
#if defined(NO_GATE_END)
    skip
#elif defined(NO_GATE_TERM)
    goal = (heard[PAIR(y, x)] > 0 -> heard[PAIR(y, x)] % 8 : goal - (goal > 1))
#else
    goal = (heard[PAIR(y, x)] / 8 == term[x] -> heard[PAIR(y, x)] % 8 : goal)
#endif
}

/* --- The steps of the node n --- */

#define n THIS_NODE
proctype node() {
end: do
    /* A candidate with a majority leads, and appends its barrier (rule G2). */
    :: d_step { role[n] == CANDIDATE ->
        count = 1;
        EACH(i) { count = count + match[PAIR(n, i)] }
        if
        :: count > N / 2 ->
            printf("%d leads term %d with %d entries\n", n, term[n], last[n]);
            CHECK(one_leader_per_term, (led_terms & (1 << term[n])) == 0);
            led_terms = led_terms | (1 << term[n]);
            follow(n);
            role[n] = LEADER;
#ifdef UNSYNCED_BARRIER
            append(n, 2 * term[n])
#else
            append(n, 2 * term[n] + 1)
#endif
        :: else
        fi }

    /* Commands follow the commit of the barrier (rule EPOCH). */
    :: d_step { HAS_OWN_COMMIT(n) && commands < COMMANDS ->
        commands++;
        append(n, 2 * term[n]);
        printf("%d proposes entry %d with durability 1\n", n, last[n]) }
    :: d_step { HAS_OWN_COMMIT(n) && commands < COMMANDS ->
        commands++;
        append(n, 2 * term[n] + 1);
        printf("%d proposes entry %d with durability 2\n", n, last[n]) }

    :: d_step { written_log[n] != log[n] ->
        printf("%d writes\n", n);
        write(n) }
    :: d_step { synced[n] < last[n] ->
        printf("%d syncs\n", n);
        synced_log[n] = log[n];
        synced[n] = last[n];
        write(n) }

    /* The leader commits its next entry of this term. The commit is a step of its own, because
     * acknowledgements can be in flight. */
    :: d_step { role[n] == LEADER && commit[n] < last[n] ->
        k = commit[n] + 1;
        do
        :: TERM_AT(n, k) != term[n] -> k++
        :: else -> break
        od;
        count = stored[n] >= k;
        EACH(i) { count = count + (match[PAIR(n, i)] >= k) }
        if
        :: count > N / 2 ->
            printf("%d commits entry %d\n", n, k);
            commit[n] = k;
            EACH(i) { match[PAIR(n, i)] = (match[PAIR(n, i)] > k -> match[PAIR(n, i)] : 0) }
            confirm(n)
        :: else
        fi }

    :: d_step { recovery[n] != RECOVERED && HAS_OWN_COMMIT(n) && synced[n] >= commit[n] ->
        printf("%d has recovered as the leader\n", n);
        set_recovery(n, RECOVERED) }
#ifdef GRACE
    :: d_step { recovery[n] == CRASHED ->
        printf("%d ends its grace period\n", n);
        set_recovery(n, RECOVERED) }
#endif

#ifdef SNAPSHOTS
    /* Only a snapshot of entries without is_sync can be more durable than a majority's logs. */
    :: d_step { role[n] == LEADER && commit[n] > snapshot[n] && LACKS_SYNC(n, commit[n]) && stored[n] >= commit[n] ->
        printf("%d stores a snapshot at entry %d\n", n, commit[n]);
        snapshot[n] = commit[n];
        prefix = PREFIX(log[n], commit[n]);
        synced_log[n] = (HAS(synced_log[n], prefix) -> synced_log[n] : prefix) }
    :: d_step { installing[n] ->
        printf("%d has restored the snapshot\n", n);
        installing[n] = 0 }
#endif

    /* The remaining steps are faults. A process crash is a step only if it changes something. */
#ifdef NO_R1
    :: d_step { has_voted[n] ->
        printf("%d is KILLED and forgets its vote\n", n);
        has_voted[n] = 0;
        restart(n, RECOVERED) }
#endif
    :: d_step { role[n] != FOLLOWER || written_log[n] != log[n] || commit[n] > snapshot[n] ->
        ok = 1;
#ifndef HUNG_DISK
        EACH(i) { ok = ok && (recovery[i] != CRASHED || HAS(written_log[n], confirmed) || !HAS(log[n], confirmed)) }
#endif
        if
        :: ok -> printf("%d is KILLED\n", n); restart(n, RECOVERED)
        :: else
        fi }
    :: d_step { (POWER_CUTS >> n) & 1 ->
        others_are_milder(n, CRASHED);
        if
        :: ok || DURABILITY == 2 ->
            printf("%d LOSES POWER\n", n);
            written_log[n] = synced_log[n];
#ifdef NO_GATE
            restart(n, RECOVERED)
#else
            restart(n, CRASHED)
#endif
        :: else
        fi }
#ifdef LOSSES
    :: d_step {
        may_lose_log(n);
        if
        :: ok -> printf("%d finds its log CORRUPT\n", n); quarantine(n)
        :: else
        fi }
    /* The node follows rule BLANK with the earliest possible answers. */
    :: d_step {
        may_lose_log(n);
        if
        :: ok ->
            quarantine(n);
#ifdef NO_BLANK
            term[n] = TERMS;
            EACH(i) { term[n] = (i != n && term[i] < term[n] -> term[i] : term[n]) }
#else
            term[n] = 0;
            EACH(i) { term[n] = (term[i] > term[n] -> term[i] : term[n]) }
#endif
            has_voted[n] = 1;
            printf("%d LOSES ITS DISK and adopts term %d\n", n, term[n])
        :: else
        fi }
#endif
    od
}
#undef n

/* --- The steps in which the node b receives a message from the node a --- */

#define a SENDER
#define b RECEIVER
#define A_LEADS_B (role[a] == LEADER && term[a] >= term[b] && !installing[b])
#define A_MAY_WIN_B ((CANDIDATES >> a) & 1 && POSITION(a) >= POSITION(b) && stored[a] == last[a] && \
                     !installing[a] && !installing[b])
proctype link() {
end: do
    /* An election can start at any time, in the candidate's next term or after the highest term of all. */
    :: d_step { term[a] < TERMS && A_MAY_WIN_B ->
        new_term = term[a] + 1;
        campaign(a, b) }
    :: d_step { term[a] < TERMS && A_MAY_WIN_B ->
        new_term = 0;
        EACH(i) { new_term = (term[i] >= new_term -> term[i] + 1 : new_term) }
        campaign(a, b) }
#if N > 3
    /* One vote is not a majority, so the candidate collects more. */
    :: d_step { role[a] == CANDIDATE && A_MAY_WIN_B && (term[a] > term[b] || term[a] == term[b] && !has_voted[b]) ->
        ok = 1;
        check_may_vote(b, POSITION(a));
        if
        :: ok ->
            printf("%d votes for %d\n", b, a);
            learn_term(b, term[a]);
            has_voted[b] = 1;
            match[PAIR(a, b)] = 1
        :: else
        fi }
#endif

    /* The follower receives the first entry that it lacks. It never replaces a committed one (rule G5). */
    :: d_step { A_LEADS_B && !HAS(log[b], log[a]) ->
        learn_term(b, term[a]);
        count_shared(a, b);
#ifdef NO_G5
        ok = 1;
#else
        ok = k >= commit[b];
#endif
        if
        :: !ok ->
            printf("%d finds a CONFLICT with %d\n", b, a);
            CHECK(applied_entries_agree, DURABILITY == 2);
            quarantine(b)
        :: else ->
            CHECK(applied_entries_stay, k >= commit[b]);
            log[b] = PREFIX(log[b], k);
            last[b] = k;
            stored[b] = (stored[b] > k -> k : stored[b]);
            synced[b] = (synced[b] > k -> k : synced[b]);
            append(b, ENTRY(log[a], k + 1));
            printf("%d receives entry %d from %d\n", b, last[b], a);
            report_position(b);
#ifdef NO_R2
            stored[b] = last[b];
            acknowledge(b)
#else
            write(b)
#endif
        fi }
#ifdef APPLY
    :: d_step { A_LEADS_B && commit[b] < commit[a] && LACKS_SYNC(a, commit[a]) &&
                PREFIX(log[a], commit[a]) == PREFIX(log[b], commit[a]) ->
        printf("%d applies entry %d\n", b, commit[a]);
        learn_term(b, term[a]);
        commit[b] = commit[a] }
#endif

    /* A recovery target stays in force under the next leader, until that one has reported its position. */
    :: d_step { A_LEADS_B && recovery[b] != RECOVERED && term[a] < TERMS ->
        learn_term(b, term[a]);
        lowest_target(a, b);
        target[b] = goal;
        printf("%d must catch up to entry %d\n", b, goal) }
    /* The recovery ends as in rlog_recovery_check(). */
    :: d_step { A_LEADS_B && recovery[b] != RECOVERED ->
        lowest_target(a, b);
        goal = (target[b] != 0 && target[b] < goal -> target[b] : goal);
        count_shared(a, b);
        ok = k >= goal;
#ifndef UNCOMMITTED_TARGET
        ok = ok && commit[a] >= goal;
#endif
#ifndef UNSYNCED_TARGET
        ok = ok && synced[b] >= goal;
#endif
        if
        :: ok ->
            printf("%d has recovered at entry %d\n", b, goal);
            learn_term(b, term[a]);
            set_recovery(b, RECOVERED)
        :: else
        fi }

#ifdef SNAPSHOTS
    :: d_step { A_LEADS_B && snapshot[a] > commit[b] && PREFIX(log[a], snapshot[a]) != PREFIX(log[b], snapshot[a]) ->
        printf("%d begins to install the snapshot of %d\n", b, a);
        learn_term(b, term[a]);
        k = snapshot[a];
        log[b] = PREFIX(log[a], k);
        written_log[b] = log[b];
        synced_log[b] = log[b];
        last[b] = k; stored[b] = k; synced[b] = k; commit[b] = k; snapshot[b] = k;
        installing[b] = term[b];
        report_position(b) }
    /* At the end of the restore, the follower acknowledges the snapshot to the node that leads by then. That
     * is a step only if it can advance the commit index. */
    :: d_step { role[a] == LEADER && term[a] >= term[b] && installing[b] &&
#ifndef NO_SNAPSHOT_ACK
                installing[b] == term[a] &&
#endif
                snapshot[b] <= last[a] && snapshot[b] > commit[a] ->
        printf("%d acknowledges the snapshot to %d\n", b, a);
        learn_term(b, term[a]);
        installing[b] = 0;
        match[PAIR(a, b)] = snapshot[b] }
#endif
    od
}

/* --- The first state, and the checks of every state --- */

/* Node 0 starts as the leader of term 1, and has committed its barrier. */
init {
    atomic {
        d_step {
            EACH(j) {
                written_log[j] = 2 * 1 + 1;
                restart(j, RECOVERED);
                term[j] = 1;
                has_voted[j] = 1
            }
            role[0] = LEADER;
            commit[0] = 1;
            confirmed = log[0];
            confirmed_term = 1;
            led_terms = 1 << 1
        }
        START_PROCESSES
    }
end: do
    :: d_step {
        count = 0;
        k = 0;
        EACH(j) {
            CHECK(leader_has_confirmed, role[j] != LEADER || term[j] < confirmed_term || HAS(log[j], confirmed));
            count = count + HAS((DURABILITY == 2 -> synced_log[j] : written_log[j]), confirmed);
            k = k + (recovery[j] == REJOINING)
        }
        CHECK(some_disk_has_confirmed, count > 0);
#ifdef ELECT
        /* The most recent log of a majority wins when its grace periods end, so only rejoining nodes can
         * prevent an election. */
        CHECK(majority_may_vote, k <= N / 2);
#endif
    }
    od
}
