// Wraps the functions that start a program or load a library. The wrappers make every new program
// preload this library with the same settings, even if a script has replaced LD_PRELOAD or cleared
// the environment.
#include <alloca.h>
#include <spawn.h>

#include <cstdarg>
#include <cstdio>
#include <cstdlib>

#include "tools/preload/calls.h"
#include "tools/preload/dependencies.h"
#include "tools/preload/endpoints.h"
#include "tools/preload/protocol.h"
#include "tools/preload/python_hook.h"
#include "tools/preload/wrapping.h"

namespace stepcast::preload {
namespace {

using Words = char* const*;
constexpr char kPreload[] = "LD_PRELOAD=", kLibraryPath[] = "LD_LIBRARY_PATH=";

std::size_t count_of(Words words) {
  std::size_t count = 0;
  while (words != nullptr && words[count] != nullptr) ++count;
  return count;
}

/// Returns the value of LD_LIBRARY_PATH in `environment`, or "" if it is not set.
const char* library_path_in(Words environment) {
  for (std::size_t i = count_of(environment); i > 0; --i)
    if (starts_with(environment[i - 1], kLibraryPath))
      return environment[i - 1] + std::strlen(kLibraryPath);
  return "";
}

constinit const char* g_own_path = "";

/// Looks up this library's path at load time. The lookup cannot wait until a program is started:
/// dladdr() takes a lock, so a child of vfork() must not call it.
[[gnu::constructor(101)]] void find_own_path() {
  if (Dl_info facts{}; dladdr(&g_own_path, &facts) != 0) g_own_path = facts.dli_fname;
}

bool have_same_name(const char* a, const char* b) {
  return std::strncmp(a, b, std::strcspn(b, "=") + 1) == 0;
}

/// Calls `start` with a copy of `environment` that preloads this library and has its settings.
/// `library_path`, unless it is null, replaces the variable LD_LIBRARY_PATH.
template <class Start>
auto with_settings(Words environment, const Start& start, const char* library_path = nullptr) {
  const std::size_t count = count_of(environment);
  auto** const all = static_cast<const char**>(alloca((count + Settings::kVariables + 3) * 8));
  const char** end = all;
  const char* others = "";
  for (std::size_t i = 0; i < count; ++i)
    if (starts_with(environment[i], kPreload))
      others = environment[i] + std::strlen(kPreload);
    else if (library_path == nullptr || !starts_with(environment[i], kLibraryPath))
      *end++ = environment[i];
  if (library_path != nullptr) *end++ = library_path;
  for (const char* const variable : settings().variables) {
    bool is_missing = variable != nullptr;
    for (std::size_t i = 0; i < count && is_missing; ++i)
      is_missing = !have_same_name(environment[i], variable);
    if (is_missing) *end++ = variable;
  }
  Path preload(kPreload);
  if (std::strstr(others, g_own_path) == nullptr) preload.append(g_own_path).append(":");
  *end++ = preload.append(others).text();
  *end = nullptr;
  return start(const_cast<Words>(all));
}

/// Returns the variable LD_LIBRARY_PATH with which the loader finds the redirected libraries that
/// `program` needs, or an empty text if `environment` needs no change.
[[gnu::noinline]] Path library_path_for(const char* program, Words environment) {
  const KeepErrno kept;
  const char* const given = library_path_in(environment);
  Place place;
  Dependencies found;
  if (locate(AT_FDCWD, program, true, place)) find_dependencies(place, given, found);
  if (found.names.empty()) return {};
  return Path(kLibraryPath)
      .append(found.folders.text())
      .append(*given == 0 ? "" : ":")
      .append(given);
}

/// Restores LD_PRELOAD and this library's other environment variables in `environ`, which system()
/// and popen() read directly. The variables stay set afterwards, since other threads may be reading
/// `environ`.
void restore_settings_in_environ() {
  with_settings(environ, [](Words environment) {
    for (; *environment != nullptr; ++environment) {
      bool is_there = false;
      for (std::size_t i = count_of(environ); i > 0 && !is_there; --i)
        is_there = std::strcmp(environ[i - 1], *environment) == 0;
      if (!is_there) STEPCAST_NEXT(putenv)(strdup(*environment));
    }
  });
}

/// Searches PATH for the program `name` as execvp() does, taking redirected files into account.
/// Returns `name` itself if it is not found or redirection is disabled.
Path searched(const char* name) {
  const char* folders = nullptr;
  for (std::size_t i = count_of(environ); i > 0; --i)
    if (starts_with(environ[i - 1], "PATH=")) folders = environ[i - 1] + 4;
  while (redirects() && std::strchr(name, '/') == nullptr && folders != nullptr && *folders != 0) {
    const std::size_t size = std::strcspn(++folders, ":");
    Path path(size == 0 ? "." : "");
    path.append(folders, size).append("/").append(name);
    if (struct stat facts{};
        stat(path.text(), &facts) == 0 && S_ISREG(facts.st_mode) && access(path.text(), X_OK) == 0)
      return path;
    folders += size;
  }
  return Path(name);
}

/// The first line of a script: "#!INTERPRETER [ARGUMENT]". The pointers lead into `line`.
struct Shebang {
  char line[256] = {};  // Linux reads no more.
  char *interpreter = nullptr, *argument = nullptr;
};

/// Returns whether the file at the real path `program` is a script that the kernel would start
/// wrongly: it would not find a redirected interpreter, as in a new virtual environment, and would
/// pass the real path of a redirected script as its name.
[[gnu::noinline]] bool needs_own_start(const char* program, bool is_redirected, Shebang& found) {
  const KeepErrno kept;
  if (!redirects() || kernel::access(program, X_OK) != 0) return false;
  const kernel::File file(program, O_RDONLY | O_NONBLOCK);
  kernel::call(SYS_pread64, file.number(), found.line, sizeof found.line - 1, 0L);
  if (!starts_with(found.line, "#!")) return false;
  std::size_t end = std::strcspn(found.line, "\n");
  while (found.line[end - 1] == ' ' || found.line[end - 1] == '\t') --end;
  found.line[end] = 0;
  found.interpreter = strtok_r(found.line + 2, " \t", &found.argument);
  if (found.interpreter == nullptr) return false;
  found.argument += std::strspn(found.argument, " \t");
  Place place;
  return is_redirected || (locate(AT_FDCWD, found.interpreter, true, place) && !place.is_as_given);
}

/// Calls start(path, words, environment) with the program's path after file redirection, and with
/// an environment that preloads this library.
template <class Start>
int starting(const char* path, bool is_searched, Words words, Words environment,
             const Start& start) {
  const Path found = is_searched ? searched(path) : Path();
  const char* program = is_searched ? found.text() : path;
  const auto start_real = [&](int, const char* real) {
    const Path libraries =
        redirects() && program != nullptr ? library_path_for(program, environment) : Path();
    return with_settings(
        environment, [&](Words complete) { return start(real, words, complete); },
        libraries.empty() || libraries.is_too_long() ? nullptr : libraries.text());
  };
  if (is_searched && std::strchr(program, '/') == nullptr) return start_real(AT_FDCWD, path);
  return reading(AT_FDCWD, program, true, [&](int folder, const char* real) {
    Shebang shebang;
    if (!needs_own_start(real, real != program, shebang)) return start_real(folder, real);
    const std::size_t count = count_of(words);
    auto** const all = static_cast<const char**>(alloca((count + 4) * 8));
    const char** end = all;
    *end++ = shebang.interpreter;
    if (*shebang.argument != 0) *end++ = shebang.argument;
    *end++ = program;
    for (std::size_t i = 1; i < count; ++i) *end++ = words[i];
    *end = nullptr;
    program = shebang.interpreter;
    words = const_cast<Words>(all);
    return reading(AT_FDCWD, program, true, start_real);
  });
}

/// Calls `start` with the variadic arguments of execl() as an array. `others` is advanced past
/// their terminating null pointer.
template <class Start>
int with_words(const char* first, va_list others, const Start& start) {
  va_list counted;
  va_copy(counted, others);
  std::size_t count = 1;
  while (va_arg(counted, const char*) != nullptr) ++count;
  va_end(counted);
  auto** const words = static_cast<const char**>(alloca((count + 1) * 8));
  words[0] = first;
  for (std::size_t i = 1; i <= count; ++i) words[i] = va_arg(others, const char*);
  return start(const_cast<Words>(words), others);
}

/// Returns the path to pass to dlopen() for the shared library `path`, after applying file
/// redirection. The result is valid until this thread calls the function again.
[[gnu::noinline]] const char* real_library(const char* path, int flags) {
  static thread_local char real[PATH_MAX + 1];
  if (path == nullptr) return path;
  stop_unrecorded_pytorch(path);
  if (!redirects() || std::strchr(path, '$') != nullptr) return path;
  const KeepErrno kept;
  const char* const library_path = library_path_in(environ);
  Place place;
  // The loader has more rules for a name without a folder, so only a redirected match replaces it.
  if (std::strchr(path, '/') != nullptr
          ? !locate(AT_FDCWD, path, true, place)
          : find_library(path, library_path, place).empty() || place.is_as_given)
    return path;
  Dependencies found;
  if ((flags & RTLD_NOLOAD) == 0) find_dependencies(place, library_path, found);
  if (found.names.empty() && place.is_as_given) return path;
  if (!found.names.empty()) place.real = write_loader_stub(place, found);
  return static_cast<char*>(std::memcpy(real, place.real.text(), place.real.size() + 1));
}

}  // namespace

STEPCAST_WRAP(int, execve, (const char* path, Words words, Words environment)) {
  return starting(path, false, words, environment,
                  [&](const char* real, Words all, Words complete) {
                    return kernel::call(SYS_execve, real, all, complete);
                  });
}
STEPCAST_WRAP(int, execv, (const char* path, Words words)) {
  return wrapped_execve(path, words, environ);
}
STEPCAST_WRAP(int, execvpe, (const char* name, Words words, Words environment)) {
  return starting(name, true, words, environment, [&](const char* real, Words all, Words complete) {
    return STEPCAST_NEXT(execvpe)(real, all, complete);
  });
}
STEPCAST_WRAP(int, execvp, (const char* name, Words words)) {
  return wrapped_execvpe(name, words, environ);
}
STEPCAST_WRAP(int, fexecve, (int file, Words words, Words environment)) {
  return with_settings(
      environment, [&](Words complete) { return STEPCAST_NEXT(fexecve)(file, words, complete); });
}

STEPCAST_WRAP(int, execl, (const char* path, const char* first, ...)) {
  va_list others;
  va_start(others, first);
  with_words(first, others, [&](Words words, va_list) { return wrapped_execv(path, words); });
  va_end(others);
  return -1;
}
STEPCAST_WRAP(int, execlp, (const char* name, const char* first, ...)) {
  va_list others;
  va_start(others, first);
  with_words(first, others, [&](Words words, va_list) { return wrapped_execvp(name, words); });
  va_end(others);
  return -1;
}
STEPCAST_WRAP(int, execle, (const char* path, const char* first, ...)) {
  va_list others;
  va_start(others, first);
  with_words(first, others, [&](Words words, va_list rest) {
    return wrapped_execve(path, words, va_arg(rest, Words));
  });
  va_end(others);
  return -1;
}

STEPCAST_WRAP(int, posix_spawn,
              (pid_t * process, const char* path, const posix_spawn_file_actions_t* files,
               const posix_spawnattr_t* attributes, Words words, Words environment)) {
  const int result =
      starting(path, false, words, environment, [&](const char* real, Words all, Words complete) {
        return STEPCAST_NEXT(posix_spawn)(process, real, files, attributes, all, complete);
      });
  return result < 0 ? errno : result;
}
STEPCAST_WRAP(int, posix_spawnp,
              (pid_t * process, const char* name, const posix_spawn_file_actions_t* files,
               const posix_spawnattr_t* attributes, Words words, Words environment)) {
  const int result =
      starting(name, true, words, environment, [&](const char* real, Words all, Words complete) {
        return STEPCAST_NEXT(posix_spawnp)(process, real, files, attributes, all, complete);
      });
  return result < 0 ? errno : result;
}

// The spawned child opens the file without these wrappers. So if it will write the file, create the
// redirected copy now, and give the child that copy's path.
STEPCAST_WRAP(int, posix_spawn_file_actions_addopen,
              (posix_spawn_file_actions_t * files, int number, const char* path, int flags,
               mode_t mode)) {
  if (Path original; find_users_endpoint(AT_FDCWD, path, true, original))
    abandon_overlays(AT_FDCWD, path);
  if (redirects() && changes_something(flags)) {
    const int file = open_at(AT_FDCWD, path, flags | O_CLOEXEC | O_NONBLOCK, mode);
    if (file < 0) return errno;
    close(file);
    flags &= ~(O_CREAT | O_EXCL);
  }
  const int result = reading(AT_FDCWD, path, true, [&](int, const char* real) {
    // Pass an absolute path, since an earlier spawn action may change the child's working folder.
    Path absolute;
    if (redirects() && real[0] != '/' && kernel::path_of(AT_FDCWD, absolute)) absolute.append("/");
    return STEPCAST_NEXT(posix_spawn_file_actions_addopen)(
        files, number, absolute.append(real).text(), flags, mode);
  });
  return result < 0 ? errno : result;
}
STEPCAST_WRAP(int, posix_spawn_file_actions_addchdir_np,
              (posix_spawn_file_actions_t * files, const char* path)) {
  const int result = reading(AT_FDCWD, path, true, [&](int, const char* real) {
    return STEPCAST_NEXT(posix_spawn_file_actions_addchdir_np)(files, real);
  });
  return result < 0 ? errno : result;
}

STEPCAST_WRAP(int, system, (const char* command)) {
  restore_settings_in_environ();
  return STEPCAST_NEXT(system)(command);
}
STEPCAST_WRAP(FILE*, popen, (const char* command, const char* mode)) {
  restore_settings_in_environ();
  return STEPCAST_NEXT(popen)(command, mode);
}

// This must be a tail call: dlopen() finds its caller by the return address, and searches that
// caller's RUNPATH.
STEPCAST_WRAP(void*, dlopen, (const char* path, int flags)) {
  return STEPCAST_NEXT(dlopen)(real_library(path, flags), flags);
}

}  // namespace stepcast::preload
