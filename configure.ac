dnl Holdfast's configure script. deploy/build runs it with the right options. To run it by hand:
dnl   autoreconf -i && mkdir build && cd build && ../configure --with-raft="$(../deploy/build-raft)"

AC_PREREQ([2.69])
AC_INIT([holdfast], [0.1.0])
AC_CONFIG_SRCDIR([Makefile.am])
AC_CONFIG_AUX_DIR([build-aux])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects serial-tests tar-ustar -Wall -Wno-portability])
AM_SILENT_RULES([yes])

# Set the default CFLAGS before AC_PROG_CC, which would otherwise choose its own.
: ${CFLAGS="-O2 -g"}
AC_PROG_CC

# docs/operations/building.md gives the reason for the option.
AC_ARG_ENABLE([older-gcc],
  [AS_HELP_STRING([--enable-older-gcc], [also accept GCC 14 and 15, for the packages and the container image])])
AS_IF([test "x$enable_older_gcc" = xyes], [hf_gcc_min=14], [hf_gcc_min=16])
AC_MSG_CHECKING([whether $CC is at least GCC $hf_gcc_min or clang 22])
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[#if __GNUC__ < $hf_gcc_min && __clang_major__ < 22
#error too old
#endif
]], [])], [AC_MSG_RESULT([yes])],
  [AC_MSG_RESULT([no])
   AC_MSG_ERROR([Holdfast needs GCC 16 or later, but $CC is version $($CC -dumpversion). Get it from https://gcc.gnu.org,
or install micromamba and run: PATH=\$($srcdir/deploy/toolchain):\$PATH])])

AM_PROG_AR
AC_PROG_RANLIB
AC_CHECK_TOOL([OBJCOPY], [objcopy], [objcopy])
AC_PROG_INSTALL
AC_PROG_MKDIR_P
PKG_PROG_PKG_CONFIG
AS_IF([test -z "$PKG_CONFIG"], [AC_MSG_ERROR([pkg-config was not found: run deploy/install-deps])])

# Delivery rates use 128-bit integers, which compilers offer only on 64-bit architectures.
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[__extension__ typedef unsigned __int128 wide;]], [])], [],
  [AC_MSG_ERROR([$CC has no 128-bit integers: build Holdfast for a 64-bit architecture])])

# --- options -----------------------------------------------------------------------------------

AC_ARG_WITH([raft],
  [AS_HELP_STRING([--with-raft=PREFIX], [use the Raft library that deploy/build-raft has built in PREFIX])])
AC_ARG_WITH([raft-source],
  [AS_HELP_STRING([--with-raft-source=FILE], [build the Raft library from its source tarball, without a network])])
AC_ARG_WITH([chartjs],
  [AS_HELP_STRING([--with-chartjs=FILE], [embed this build of Chart.js in the console (default: that of libjs-chart.js)])],
  [], [with_chartjs=/usr/share/javascript/chart.js/chart.min.js])
AC_ARG_ENABLE([lto],
  [AS_HELP_STRING([--enable-lto], [build the programs with link-time optimization and -fno-plt (needs GCC)])])
AC_ARG_WITH([profile],
  [AS_HELP_STRING([--with-profile=FILE], [optimize holdfastd with a profile of deploy/packaging/train (needs --enable-lto)])])
AC_ARG_ENABLE([sanitizers],
  [AS_HELP_STRING([--enable-sanitizers=LIST], [build with -fsanitize=LIST (address,undefined or thread)])])
AC_ARG_ENABLE([fuzz],
  [AS_HELP_STRING([--enable-fuzz], [build the libFuzzer targets (needs CC=clang-22)])])

AS_CASE([$enable_sanitizers], [yes], [enable_sanitizers=address,undefined], [no], [enable_sanitizers=])

# --- flags -------------------------------------------------------------------------------------

# hf_TRY_CFLAG(FLAG, VARIABLE) appends FLAG to VARIABLE if the compiler accepts it.
AC_DEFUN([hf_TRY_CFLAG], [
  hf_saved_CFLAGS=$CFLAGS
  CFLAGS="$CFLAGS -Werror $1"
  AC_MSG_CHECKING([whether $CC accepts $1])
  AC_COMPILE_IFELSE([AC_LANG_PROGRAM([], [])],
    [AC_MSG_RESULT([yes]); $2="$$2 $1"], [AC_MSG_RESULT([no])])
  CFLAGS=$hf_saved_CFLAGS
])

HF_CFLAGS="-std=gnu23 -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes -Wmissing-prototypes"
HF_CFLAGS="$HF_CFLAGS -Wswitch-enum -Wvla -Wformat=2"
# `make WERROR=-Werror` makes warnings errors, without another run of configure. The sanitized builds ignore it, because
# gcc reports false positives at their optimization levels.
AC_SUBST([WERROR])
AS_IF([test -z "$enable_sanitizers" && test "x$enable_fuzz" != xyes], [HF_CFLAGS="$HF_CFLAGS \$(WERROR)"])

HF_HARDEN="-fPIE"
# A crash report names the build id, which not every compiler requests by default.
HF_LDFLAGS="-pie -Wl,-z,relro,-z,now,--build-id"
hf_TRY_CFLAG([-fstack-protector-strong], [HF_HARDEN])
hf_TRY_CFLAG([-fstack-clash-protection], [HF_HARDEN])

HF_SANITIZE=
AS_IF([test "x$enable_fuzz" = xyes],
  [AS_IF([test -z "$enable_sanitizers"], [enable_sanitizers=address,undefined])
   hf_fuzz_flags=
   hf_TRY_CFLAG([-fsanitize=fuzzer-no-link], [hf_fuzz_flags])
   AS_IF([test -z "$hf_fuzz_flags"],
     [AC_MSG_ERROR([the compiler has no libFuzzer: use CC=clang-22; if that is what this is, run deploy/install-deps extra])])
   HF_SANITIZE="-fsanitize=fuzzer-no-link"])
AS_IF([test -n "$enable_sanitizers"],
  [HF_SANITIZE="$HF_SANITIZE -fsanitize=$enable_sanitizers -fno-omit-frame-pointer"
   AS_CASE([$enable_sanitizers], [*undefined*], [HF_SANITIZE="$HF_SANITIZE -fno-sanitize-recover=undefined"])
   AC_MSG_CHECKING([whether programs link with -fsanitize=$enable_sanitizers])
   hf_saved_CFLAGS=$CFLAGS
   CFLAGS="$CFLAGS -fsanitize=$enable_sanitizers"
   AC_LINK_IFELSE([AC_LANG_PROGRAM([], [])], [AC_MSG_RESULT([yes])],
     [AC_MSG_RESULT([no])
      AC_MSG_ERROR([the sanitizers' run time was not found: run deploy/install-deps])])
   CFLAGS=$hf_saved_CFLAGS],
  [# pkg-config also names libraries that the programs do not use, and that the image lacks.
   HF_LDFLAGS="$HF_LDFLAGS -Wl,--as-needed"
   AS_CASE([" $CFLAGS "], [*" -O0 "*], [],
     [*" -O"*], [HF_HARDEN="$HF_HARDEN -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2"])])

AS_CASE([" $CFLAGS $CPPFLAGS "], [*NDEBUG*],
  [AS_CASE([" $CFLAGS $CPPFLAGS "], [*-UNDEBUG*], [],
    [AC_MSG_ERROR([assertions stay on in Holdfast: take NDEBUG out of CFLAGS and CPPFLAGS])])])

# The unit test cases compile twice as fast with these flags. Without full optimization, three of gcc's warnings have
# false positives. An unoptimized build keeps its flags, so that it can be debugged.
HF_TEST_CFLAGS=
AS_CASE([" $CFLAGS "], [*" -O0 "*], [], [*" -O"*],
  [hf_TRY_CFLAG([-Og -g1 -Wno-maybe-uninitialized -Wno-format-truncation -Wno-format-overflow], [HF_TEST_CFLAGS])])
# Instrumented code is much larger, so even -Og adds half to its compile time.
AS_IF([test -n "$enable_sanitizers"], [HF_TEST_CFLAGS="$HF_TEST_CFLAGS -O0"])

HF_OPTIMIZE=
AS_IF([test "x$enable_lto" = xyes], [HF_OPTIMIZE="-flto=auto -fno-plt"])
# The compiler reads each file of the profile beside its object, and identifies a function by the path of its source.
AS_IF([test -n "$with_profile" && test "x$with_profile" != xno],
  [AS_IF([test "x$enable_lto" != xyes || test "$srcdir" != ..],
     [AC_MSG_ERROR([--with-profile needs --enable-lto, and configure must run as ../configure])])
   AS_IF([tar -xzf "$with_profile" && test -s src/server/main.gcda], [],
     [AC_MSG_ERROR([$with_profile is not a profile: create one with deploy/packaging/train])])
   AS_IF([(cd .. && sha256sum --check --quiet) <profile.sha256], [],
     [AC_MSG_ERROR([$with_profile is from other sources: create a new profile with deploy/packaging/train])])
   HF_OPTIMIZE="$HF_OPTIMIZE \$(PROFILE_CFLAGS)"])

AC_SUBST([HF_OPTIMIZE])
AC_SUBST([HF_TEST_CFLAGS])
AC_SUBST([HF_CFLAGS])
AC_SUBST([HF_HARDEN])
AC_SUBST([HF_SANITIZE])
AC_SUBST([HF_LDFLAGS])
AM_CONDITIONAL([ENABLE_SANITIZERS], [test -n "$enable_sanitizers"])
AM_CONDITIONAL([ENABLE_FUZZ], [test "x$enable_fuzz" = xyes])

# --- libraries ---------------------------------------------------------------------------------

# hf_NEED(VARIABLE, MODULES, NAME) checks for a required library. Missing libraries are collected so that a single run
# of configure reports all of them.
hf_missing=
AC_DEFUN([hf_NEED], [
  PKG_CHECK_MODULES([$1], [$2], [], [
    AC_MSG_RESULT([no])
    hf_missing="$hf_missing
    $3 was not found"])
])

hf_NEED([LIBEVENT], [libevent_core >= 2.1 libevent_pthreads], [libevent (core, pthreads)])
hf_NEED([OPENSSL], [openssl >= 3.0], [OpenSSL 3.0 or newer])
hf_NEED([YAJL], [yajl >= 2.0], [yajl])
hf_NEED([LIBUV], [libuv >= 1.40], [libuv])
hf_NEED([ZLIB], [zlib], [zlib])
hf_NEED([INIH], [inih], [inih])
hf_NEED([EXPAT], [expat >= 2.4], [expat])
hf_NEED([ISAL], [libisal >= 2.30], [ISA-L])
hf_NEED([CURL], [libcurl >= 7.81], [libcurl])
hf_NEED([RABBITMQ], [librabbitmq >= 0.10], [librabbitmq])
hf_NEED([PCRE2], [libpcre2-8 >= 10.35], [PCRE2])
AS_IF([test -n "$hf_missing"],
  [AC_MSG_ERROR([libraries are missing: run deploy/install-deps$hf_missing])])
PKG_CHECK_MODULES([CHECK], [check >= 0.13], [],
  [AC_MSG_RESULT([no: the unit tests cannot be built before deploy/install-deps test])])
# tests/unit/marks.c intercepts the calls of _mark_point() in the check library.
CHECK_LIBS="-Wl,--wrap=_mark_point $CHECK_LIBS"
# gcc's shared UBSan library has 6 MB of variables, which the leak check would scan after every test.
AS_CASE([$enable_sanitizers], [*address*], [hf_TRY_CFLAG([-static-libubsan], [CHECK_LIBS])])

# The console needs the single-file build of Chart.js, which defines a global variable.
AC_MSG_CHECKING([for Chart.js in $with_chartjs])
AS_IF([grep -Eqs 'Chart\.js v(3\.[[7-9]]|4)\.' "$with_chartjs" && grep -q '\.Chart *= *' "$with_chartjs"],
  [AC_MSG_RESULT([yes])],
  [AC_MSG_RESULT([no])
   AC_MSG_ERROR([Chart.js 3.7 to 4.x was not found in $with_chartjs: run deploy/install-deps,
or pass --with-chartjs=FILE with the chart.min.js of version 3 or the chart.umd.js of version 4])])
AC_SUBST([CHARTJS], [$(realpath "$with_chartjs")])

# The Raft library is used only from the given prefix. Its include directory precedes the system directories so that
# the distribution's older raft.h is not used. The version is also checked.
AS_IF([test -n "$with_raft_source" && test "x$with_raft_source" != xno],
  [AS_IF([test -n "$with_raft"], [AC_MSG_ERROR([use either --with-raft or --with-raft-source, not both])])
   AC_MSG_NOTICE([building the Raft library from $with_raft_source])
   # XDG_CACHE_HOME keeps the library inside the build directory.
   with_raft=$(CC=$CC XDG_CACHE_HOME=$PWD/.cache "$srcdir/deploy/build-raft" --tarball "$with_raft_source") ||
     AC_MSG_ERROR([cannot build the Raft library from $with_raft_source])])
AS_IF([test -z "$with_raft" || test "x$with_raft" = xyes || test "x$with_raft" = xno],
  [AC_MSG_ERROR([the Raft library is required: pass --with-raft="\$($srcdir/deploy/build-raft)" to download it,
or --with-raft-source=FILE to build it from a local tarball])])
AC_MSG_CHECKING([for raft 0.22.1 in $with_raft])
AS_IF([test -f "$with_raft/include/raft.h" && test -f "$with_raft/lib/libraft.a"], [],
  [AC_MSG_RESULT([no])
   AC_MSG_ERROR([no raft.h and libraft.a in $with_raft: run deploy/build-raft and give its result])])
RAFT_CPPFLAGS="-isystem $with_raft/include"
RAFT_LIBS="$with_raft/lib/libraft.a"
hf_saved_CPPFLAGS=$CPPFLAGS
CPPFLAGS="$RAFT_CPPFLAGS $CPPFLAGS"
AC_COMPILE_IFELSE([AC_LANG_PROGRAM([[#include <raft.h>
#if RAFT_VERSION_NUMBER != 2201
#error another version
#endif
]], [])], [AC_MSG_RESULT([yes])],
  [AC_MSG_RESULT([no])
   AC_MSG_ERROR([raft.h in $with_raft is not version 0.22.1: run deploy/build-raft])])
CPPFLAGS=$hf_saved_CPPFLAGS
AC_SUBST([RAFT_CPPFLAGS])
AC_SUBST([RAFT_LIBS])

# The directory for systemd units. By default, no units are installed.
AC_ARG_WITH([systemdsystemunitdir],
  [AS_HELP_STRING([--with-systemdsystemunitdir=DIR], [where the systemd unit goes (default: nowhere)])],
  [], [with_systemdsystemunitdir=no])
AM_CONDITIONAL([HAVE_SYSTEMD], [test "x$with_systemdsystemunitdir" != xno])
AC_SUBST([systemdsystemunitdir], [$with_systemdsystemunitdir])

AC_CONFIG_FILES([Makefile])
AC_OUTPUT
