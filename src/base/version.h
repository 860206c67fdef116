/* The build version from deploy/packaging/version. It consists of the release and the time and
 * hash of the last commit, for example 0.1.0+20261217084514.5f776ca. */
#ifndef HF_BASE_VERSION_H
#define HF_BASE_VERSION_H

/* Returns the build version as a static string. */
const char *version_text(void);

#endif
