/* A transactional outbox with SQLite. An order and its email are committed in one
 * database transaction, so a crash cannot store only one of them. A separate relay then
 * moves the emails from the database to the queue.
 *
 *     cc outbox.c -o outbox $(pkg-config --cflags --libs holdfast sqlite3)
 *     ./outbox shop.db order ann@example.org
 *     eval "$(deploy/local-cluster env)" && ./outbox shop.db relay
 *
 * The relay deletes a row after the queue has confirmed its message. If it crashes
 * between the two steps, it publishes the row again. The row's random id is the
 * message's deduplication id, so the queue stores the message only once if the relay
 * restarts within the queue's dedup-window-secs. */
#include <holdfast.h>

#include <err.h>
#include <sqlite3.h>
#include <stdlib.h>
#include <string.h>

#define BATCH 100

static sqlite3 *db;

static sqlite3_stmt *
prepare(const char *sql)
{
    sqlite3_stmt *statement = NULL;
    if (sqlite3_prepare_v2(db, sql, -1, &statement, NULL) != SQLITE_OK)
        errx(1, "%s", sqlite3_errmsg(db));
    return statement;
}

/* Executes a statement that has no result. parameter may be NULL. */
static void
execute(const char *sql, const char *parameter)
{
    sqlite3_stmt *statement = prepare(sql);
    if (parameter != NULL)
        sqlite3_bind_text(statement, 1, parameter, -1, SQLITE_STATIC);
    if (sqlite3_step(statement) != SQLITE_DONE)
        errx(1, "%s", sqlite3_errmsg(db));
    sqlite3_finalize(statement);
}

static char *
copy_column(sqlite3_stmt *row, int column)
{
    char *copy = sqlite3_mprintf("%s", sqlite3_column_text(row, column));
    if (copy == NULL)
        errx(1, "out of memory");
    return copy;
}

static void
place_order(const char *address)
{
    execute("BEGIN", NULL);
    execute("INSERT INTO orders (address) VALUES (?)", address);
    execute("INSERT INTO outbox (id, body) VALUES (hex(randomblob(16)), "
            "json_object('to', ?, 'order', last_insert_rowid()))",
            address);
    execute("COMMIT", NULL);
}

/* Publishes the oldest rows and deletes those that were confirmed. Returns the number
 * of rows. Exits if a publish fails, which leaves its row for the next attempt. */
static size_t
relay_batch(struct holdfast *client)
{
    static struct holdfast_publication messages[BATCH];
    static struct holdfast_outcome outcomes[BATCH];
    struct holdfast_error error;
    size_t count = 0;
    sqlite3_stmt *rows = prepare("SELECT id, body FROM outbox ORDER BY rowid");
    while (count < BATCH && sqlite3_step(rows) == SQLITE_ROW)
        messages[count++] = (struct holdfast_publication){
            .dedupid = copy_column(rows, 0), .json = copy_column(rows, 1), .durability = 2};
    if (sqlite3_finalize(rows) != SQLITE_OK)
        errx(1, "%s", sqlite3_errmsg(db));

    int code = holdfast_publish_many(client, "emails", messages, count, outcomes, &error);
    execute("BEGIN", NULL);
    for (size_t i = 0; i < count; i++) {
        if (outcomes[i].error.code == 0)
            execute("DELETE FROM outbox WHERE id = ?", messages[i].dedupid);
        sqlite3_free((char *)messages[i].dedupid);
        sqlite3_free((char *)messages[i].json);
    }
    execute("COMMIT", NULL);
    if (code != 0)
        errx(1, "%s", error.reason);
    return count;
}

static void
relay(void)
{
    struct holdfast *client = NULL;
    struct holdfast_error error;
    if (holdfast_connect(NULL, &client, &error) != 0 ||
        holdfast_declare_queue(client, "emails", NULL, &error) != 0)
        errx(1, "%s", error.reason);
    while (relay_batch(client) > 0)
        continue;
    holdfast_close(client, NULL);
}

int
main(int argc, char **argv)
{
    bool is_order = argc == 4 && strcmp(argv[2], "order") == 0;
    if (!is_order && (argc != 3 || strcmp(argv[2], "relay") != 0))
        errx(2, "usage: outbox DATABASE order ADDRESS | outbox DATABASE relay");
    if (sqlite3_open(argv[1], &db) != SQLITE_OK)
        errx(1, "%s: %s", argv[1], sqlite3_errmsg(db));
    sqlite3_busy_timeout(db, 10000);
    execute("CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, address TEXT)", NULL);
    execute("CREATE TABLE IF NOT EXISTS outbox (id TEXT UNIQUE, body TEXT)", NULL);
    if (is_order)
        place_order(argv[3]);
    else
        relay();
    return sqlite3_close(db) != SQLITE_OK;
}
