/* Searches the directories next to the running executable. */
#include "base/program.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

const char *
program_find(const char *name, char buffer[PATH_MAX])
{
    static const char *const dirs[] = {"", "../sbin/", "../bin/", "../server/", "../ctl/"};
    char self[PATH_MAX] = "";
    char *slash = readlink("/proc/self/exe", self, sizeof self - 1) > 0 ? strrchr(self, '/') : NULL;
    if (slash == NULL)
        return name;
    slash[1] = '\0';
    for (size_t i = 0; i < sizeof dirs / sizeof dirs[0]; i++) {
        int length = snprintf(buffer, PATH_MAX, "%s%s%s", self, dirs[i], name);
        if (length > 0 && length < PATH_MAX && access(buffer, X_OK) == 0)
            return buffer;
    }
    return name;
}
