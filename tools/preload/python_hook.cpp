#include "tools/preload/python_hook.h"

#include <cstdio>
#include <cstdlib>

#include "tools/preload/kernel.h"
#include "tools/preload/settings.h"

namespace stepcast::preload {
namespace {

/// Programs that are rejected during a capture, because they would start a real training run on
/// other machines or through a local daemon.
constexpr const char* kRemoteLaunchers[] = {
    "srun", "sbatch", "salloc", "qsub",   "bsub",    "mpirun", "mpiexec", "orterun",
    "ssh",  "pdsh",   "docker", "podman", "kubectl", "tmux",   "screen",  "systemd-run"};
constexpr int kUnsupported = 6;

constinit bool g_has_recorder = false;

void refuse_remote_launcher(const char* program) {
  for (const char* launcher : kRemoteLaunchers)
    if (std::strcmp(file_name(program), launcher) == 0) {
      std::fprintf(stderr,
                   "capture: %s is not supported, since it would start programs elsewhere; capture "
                   "the command that it starts, with --gpus\n",
                   launcher);
      _exit(kUnsupported);
    }
}

/// The position in Python's command line at which the interpreter's options end and the program
/// begins.
struct ProgramStart {
  int word = 0;  ///< index in argv; 0 for an interactive session, or if no program runs
  /// The index of the letter c or m within a group of short options, such as 2 for -um. It is 0 if
  /// the program is not given with -c or -m.
  int letter = 0;
  bool is_inline = false;  ///< The program comes from -c or from standard input.
};

ProgramStart program_start(int count, char** words) {
  bool is_interactive = false;
  int i = 1;
  for (; i < count && words[i][0] == '-' && words[i][1] != 0; ++i) {
    const char* const word = words[i];
    if (std::strcmp(word, "--") == 0) return {.word = i, .is_inline = i + 1 == count};
    if (std::strcmp(word, "--check-hash-based-pycs") == 0) {
      ++i;
      continue;
    }
    const int letter = 1 + static_cast<int>(std::strcspn(word + 1, "cmWX-Vh?"));
    is_interactive |= std::memchr(word, 'i', static_cast<std::size_t>(letter)) != nullptr;
    if (word[letter] == 0) continue;
    const bool takes_next = word[letter + 1] == 0;
    if (std::strchr("-Vh?", word[letter]) != nullptr || (takes_next && i + 1 == count)) return {};
    if (word[letter] == 'c' || word[letter] == 'm') return {i, letter, word[letter] == 'c'};
    i += takes_next ? 1 : 0;
  }
  const bool reads_input = i >= count || words[i][0] == '-';
  if (i > count || (reads_input && is_interactive)) return {};
  return {.word = i, .is_inline = reads_input};
}

/// Returns whether the interpreter's file name, such as python3.6, indicates a version that is too
/// old for the recorder, which needs Python 3.10 or later.
bool is_too_old(const char* name) {
  int major = 0, minor = 0;
  return std::sscanf(name, "python%d.%d", &major, &minor) == 2 && 100 * major + minor < 310;
}

// If this process is a Python interpreter, re-executes it with the recorder inserted before its
// script. Runs at load time; glibc passes argc and argv to library constructors.
[[gnu::constructor]] void start_recorder(int count, char** words) {
  char* const recorder = const_cast<char*>(settings().recorder);
  Path program;
  if (recorder[0] == 0 || count == 0 || !kernel::read_link("/proc/self/exe", program)) return;
  refuse_remote_launcher(words[0]);
  const char* const name = file_name(program.text());
  if (!starts_with(name, "python")) return;
  const ProgramStart start = program_start(count, words);
  g_has_recorder =
      start.word > 0 && start.word < count && std::strcmp(words[start.word], recorder) == 0;
  // Skip the recorder for inline code (-c or stdin) if this Python is too old for the recorder. A
  // shell script may be using the system's Python just to compute a value.
  if (start.word == 0 || g_has_recorder || (start.is_inline && is_too_old(name))) return;
  auto** const longer = static_cast<char**>(std::calloc(static_cast<std::size_t>(count) + 3, 8));
  char** end = longer;
  for (int i = 0; i < start.word; ++i) *end++ = words[i];
  if (start.letter > 1) {  // Split combined flags: -um becomes -u RECORDER -m.
    *end++ = strndup(words[start.word], static_cast<std::size_t>(start.letter));
    words[start.word] += start.letter - 1;
    words[start.word][0] = '-';
  }
  *end++ = recorder;
  for (int i = start.word; i < count; ++i) *end++ = words[i];
  execv(program.text(), longer);
  std::perror("capture: cannot restart Python");
  _exit(kUnsupported);
}

}  // namespace

void stop_unrecorded_pytorch(const char* library) {
  if (g_has_recorder || settings().recorder[0] == 0 ||
      std::strstr(library, "/torch/_C.") == nullptr)
    return;
  std::fprintf(stderr,
               "capture: stopped %s, which imports PyTorch without the recorder and would really "
               "train; start the script as `python SCRIPT`, with Python 3.10 or later\n",
               program_invocation_name);
  _exit(kUnsupported);
}

}  // namespace stepcast::preload
