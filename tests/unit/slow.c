/* Omits or shortens the tests that are listed in the file that HF_SLOW_TESTS names. slow.txt
 * describes the format. Without that variable, every test runs in full. */
#include <assert.h>
#include <check.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void __real__tcase_add_test(TCase *tc, const TTest *test, int signal, int code, int start, int end);
void __wrap__tcase_add_test(TCase *tc, const TTest *test, int signal, int code, int start, int end);

static int
limit_iterations(const char *name, int count)
{
    const char *path = getenv("HF_SLOW_TESTS");
    if (path == NULL)
        return count;
    FILE *list = fopen(path, "r");
    assert(list != NULL);
    char buffer[BUFSIZ]; /* A heap buffer would stay in quarantine, and slow each leak check. */
    setbuf(list, buffer);
    char line[256];
    size_t size = strlen(name);
    while (fgets(line, sizeof(line), list) != NULL) {
        if (strncmp(line, name, size) != 0 || line[size] != ' ')
            continue;
        int limit = (int)strtol(line + size, NULL, 10);
        if (limit < count)
            count = limit;
    }
    (void)fclose(list);
    return count;
}

void
__wrap__tcase_add_test(TCase *tc, const TTest *test, int signal, int code, int start, int end)
{
    int count = limit_iterations(test->name, end - start);
    __real__tcase_add_test(tc, test, signal, code, start, start + count);
}
