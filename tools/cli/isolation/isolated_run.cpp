#include "tools/cli/isolation/isolated_run.h"

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <set>
#include <utility>

#include "sim/base/plain_text.h"
#include "tools/cli/common/abort.h"
#include "tools/cli/isolation/direct_calls.h"
#include "tools/cli/isolation/inherited_descriptors.h"
#include "tools/cli/isolation/mechanism.h"
#include "tools/cli/isolation/namespaces.h"
#include "tools/cli/isolation/process_tree.h"
#include "tools/cli/isolation/system_call.h"
#include "tools/preload/protocol.h"

namespace stepcast::cli {
namespace {

/// The exit codes of a shell when it cannot start a program.
constexpr int kNotExecutable = 126, kNotFound = 127;

/// The first character of a setup failure that is the message of a MountInTheWay.
constexpr char kMountMark = '\1';

/// The sandbox mechanism to try first. If overlay mounts fail to handle one of the script's writes,
/// it changes to kReadOnly. A search that captures the script many times then does not repeat the
/// failed attempt.
Mechanism g_first_mechanism = Mechanism::kOverlay;

/// Prints `introduction`, followed by a description of what the sandbox protects from the user's
/// script. The description is omitted if the previous call had the same one. `obstacle` names the
/// mount that has ruled out overlays, if any.
void announce(const std::string& introduction, Mechanism mechanism, Reach reach,
              const std::string& obstacle) {
  static std::string announced;
  const std::string protection =
      " " + protection_text(mechanism) +
      (reach == Reach::kEverything ? " The network is open, so it can change remote data."
       : reach == Reach::kHub
           ? " The network is closed, except for downloads from the Hub; --allow-network opens it."
           : " The network is closed.") +
      (obstacle.empty() ? "" : "\nisolation: overlays are not used, because " + obstacle);
  const bool is_news = std::exchange(announced, protection) != protection;
  if (introduction.empty() && !is_news) return;
  std::fprintf(stderr, "%s%s\n",
               introduction.empty() ? "Your command really runs." : introduction.c_str(),
               is_news ? protection.c_str() : "");
}

void print_output(const std::string& bytes) { std::fwrite(bytes.data(), 1, bytes.size(), stderr); }

/// Returns the last `size` bytes of `text`, or all of it if it is shorter.
std::string last_bytes(const std::string& text, std::size_t size) {
  return text.substr(text.size() - std::min(text.size(), size));
}

std::vector<std::string> paths_in(const std::filesystem::path& list) {
  std::set<std::string> paths;
  std::ifstream file(list);
  for (std::string path; std::getline(file, path, '\0');) paths.insert(path);
  return {paths.begin(), paths.end()};
}

/// Returns the first peers that the guard has blocked as a phrase, or "" if there are none.
std::string blocked_peers(const Scratch& scratch) {
  constexpr std::size_t kMaxNamed = 3;
  std::vector<std::string> peers;
  std::ifstream file(scratch.folder() / kBlockedFile);
  for (std::string peer; peers.size() <= kMaxNamed && std::getline(file, peer, '\0');)
    peers.push_back(peer);
  std::string text;
  for (std::size_t i = 0; i < std::min(peers.size(), kMaxNamed); ++i)
    text += (i > 0 ? ", " : "") + peers[i];
  return text + (peers.size() > kMaxNamed ? " and others" : "");
}

/// Returns what `command` will reach on this machine. Throws Error(kUnsupported) if that is more
/// than the user has allowed.
Reach enforceable_reach(const UserCommand& command) {
  if (command.reach == Reach::kEverything || can_suspend_calls()) return command.reach;
  if (command.reach == Reach::kHub && command.accepts_weak_isolation) return Reach::kEverything;
  throw Error(ErrorKind::kUnsupported,
              "the script could change or delete remote data, because closing the network needs "
              "Linux 5.7 with seccomp notifications, which this machine does not offer. Capture on "
              "another machine, or accept the risk with `stepcast capture --weak-isolation`" +
                  std::string(command.reach == Reach::kNothing ? " in place of --no-network" : ""));
}

/// Reads the bytes that are available from `file`. Returns "" at the end of the file.
std::string read_some(const Descriptor& file) {
  std::string bytes(1 << 16, '\0');
  bytes.resize(
      static_cast<std::size_t>(std::max(read(file.number(), bytes.data(), bytes.size()), 0L)));
  return bytes;
}

std::string own_preloads(const UserCommand& command) {
  const char* const inherited = std::getenv("LD_PRELOAD");
  std::string preloads = inherited != nullptr ? inherited : "";
  for (const std::string& variable : command.variables)
    if (variable.starts_with("LD_PRELOAD=")) preloads = variable.substr(variable.find('=') + 1);
  return preloads;
}

/// Replaces this process with `command`, whose program is looked up in the command's own PATH.
[[noreturn]] void become(const UserCommand& command, const std::vector<std::string>& variables) {
  for (const auto* list : {&command.variables, &variables})
    for (const std::string& variable : *list) putenv(strdup(variable.c_str()));
  std::vector<std::string> words = command.words;
  std::vector<char*> pointers(words.size() + 1);
  std::ranges::transform(words, pointers.begin(), [](std::string& word) { return word.data(); });
  std::signal(SIGPIPE, SIG_DFL);
  execvp(pointers.front(), pointers.data());
  std::perror(pointers.front());
  _exit(kNotExecutable);
}

/// Sends `reason` to stepcast's main process, and exits without starting the command.
[[noreturn]] void report_failure(const Descriptor& pipe, const std::string& reason) {
  std::ignore = write(pipe.number(), reason.data(), reason.size());
  _exit(kNotExecutable);
}

/// One attempt to run a command under a given isolation mechanism.
class Attempt {
 public:
  Attempt(const UserCommand& command, Mechanism mechanism, Reach reach, const Scratch& scratch,
          const std::string& shared_folder)
      : scratch_(scratch),
        has_overlays_(mechanism == Mechanism::kOverlay),
        is_quiet_(command.is_quiet) {
    scratch.clear();
    const std::vector<std::string> variables =
        prepare_library(mechanism, scratch, own_preloads(command));
    const std::string pipe = shared_folder + "/outcome";
    checked(mkdir(shared_folder.c_str(), S_IRWXU), shared_folder);
    checked(mkfifo(pipe.c_str(), S_IRUSR | S_IWUSR), pipe);
    outcome_pipe_ = Descriptor(checked(open(pipe.c_str(), O_RDWR | O_NONBLOCK | O_CLOEXEC), pipe));
    Pipe setup;
    const auto start = [&] {
      dup2(open("/dev/null", O_RDONLY | O_CLOEXEC), STDIN_FILENO);
      // Send the command's output to a pipe, so that the command has no access to the file or
      // terminal that stepcast itself writes to.
      for (const int number : {STDOUT_FILENO, STDERR_FILENO}) dup2(output_.writer.number(), number);
      try {
        if (!command.folder.empty()) std::filesystem::current_path(command.folder);
        const std::vector<InheritedDescriptor> inherited = inherited_descriptors();
        enter(mechanism, scratch, reach == Reach::kNothing);
        isolate_descriptors(inherited, scratch.folder(), reach != Reach::kEverything);
      } catch (const MountInTheWay& error) {
        report_failure(setup.writer, kMountMark + std::string(error.what()));
      } catch (const std::exception& error) {
        report_failure(setup.writer, error.what());
      }
      become(command, variables);
    };
    processes_.emplace(start, variables, scratch.folder(), reach);
    setup.writer.close();
    output_.writer.close();
    setup_failure_ = read_some(setup.reader);
  }

  /// Returns the reason why the isolation mechanism could not be set up, or "" if the command has
  /// started.
  const std::string& setup_failure() const { return setup_failure_; }

  Ending finish() {
    constexpr int kMillisecondsBetweenChecks = 20;
    pollfd waited[] = {{output_.reader.number(), POLLIN, 0}, {outcome_pipe_.number(), POLLIN, 0}};
    while (!was_interrupted() && !outcome_.ends_with('\n') && !processes_->has_ended() &&
           refused_path().empty() && !(is_disk_full_ = scratch_.is_disk_full())) {
      name_blocked_peers();
      if (poll(waited, std::size(waited), kMillisecondsBetweenChecks) <= 0) continue;
      if (waited[0].revents != 0 && !relay()) waited[0].fd = -1;
      outcome_ += read_some(outcome_pipe_);
    }
    const int code = processes_->stop();
    fcntl(output_.reader.number(), F_SETFL, O_NONBLOCK);
    while (refused_path().empty() && relay()) continue;
    outcome_ += read_some(outcome_pipe_);
    if (!last_output_.empty() && !last_output_.ends_with('\n')) take_output("\n");
    name_blocked_peers();
    return {.code = code,
            .outcome = outcome_.substr(0, outcome_.find('\n') + 1),
            .withheld_output = is_quiet_ ? last_output_ : ""};
  }

  /// Returns a path that the command tried to access in a way that the overlay file systems do not
  /// support, or "" if there is none.
  std::string refused_path() const {
    const std::filesystem::path list = scratch_.folder() / preload::kRefusalsFile;
    std::error_code failed;
    if (!has_overlays_ || std::filesystem::file_size(list, failed) == 0 || failed) return "";
    return paths_in(list).front();
  }

  bool is_disk_full() const { return is_disk_full_; }

  /// Returns whether the end of the command's output contains strerror(number).
  bool has_reported(int number) const {
    constexpr std::size_t kSearchedBytes = 4096;
    return (last_bytes(last_output_, kSearchedBytes) + outcome_).find(std::strerror(number)) !=
           std::string::npos;
  }

 private:
  /// Reads the command's pending output, and returns whether there was any.
  bool relay() {
    const std::string bytes = read_some(output_.reader);
    take_output(bytes);
    return !bytes.empty();
  }

  void name_blocked_peers() {
    const std::string peers = blocked_peers(scratch_);
    if (std::exchange(named_peers_, peers) != peers)
      take_output("isolation: blocked access to " + peers + "\n");
  }

  /// Keeps the end of the output, and copies `bytes` to standard error unless the command is quiet.
  void take_output(const std::string& bytes) {
    constexpr std::size_t kKeptBytes = std::size_t{64} << 10;
    if (!is_quiet_) print_output(bytes);
    last_output_ = last_bytes(last_output_ + bytes, kKeptBytes);
  }

  const Scratch& scratch_;
  const bool has_overlays_, is_quiet_;
  Pipe output_;
  Descriptor outcome_pipe_{-1};
  std::optional<ProcessTree> processes_;
  std::string setup_failure_, outcome_, last_output_, named_peers_;
  bool is_disk_full_ = false;
};

}  // namespace

Ending IsolatedRun::run(const UserCommand& command, const std::string& introduction) try {
  if (std::error_code failed;
      !command.folder.empty() && !std::filesystem::is_directory(command.folder, failed))
    throw Error(ErrorKind::kIo,
                command.folder + ": the command's folder is gone; capture it again");
  std::optional<Mechanism> requested = requested_mechanism();
  const Reach reach = enforceable_reach(command);
  std::string obstacle;
  for (Mechanism mechanism = requested.value_or(g_first_mechanism);;
       mechanism = static_cast<Mechanism>(static_cast<int>(mechanism) + 1)) {
    if (mechanism == Mechanism::kLibrary && !command.accepts_weak_isolation)
      throw Error(ErrorKind::kUnsupported,
                  "a program that bypasses the C library could change your files, because " +
                      std::string(requested == mechanism
                                      ? "STEPCAST_ISOLATION = library denies no write. Unset it"
                                      : "this machine offers neither namespaces nor Landlock. "
                                        "Capture on another machine") +
                      ", or accept the risk with `stepcast capture --weak-isolation`");
    Attempt attempt(command, mechanism, reach, scratch_, shared_folder());
    if (attempt.setup_failure().starts_with(kMountMark)) {
      obstacle = attempt.setup_failure().substr(1);
      requested.reset();
      continue;
    }
    if (!attempt.setup_failure().empty()) {
      if (!requested && mechanism != Mechanism::kLibrary) continue;
      throw Error(ErrorKind::kUnsupported,
                  "the isolation is not available: " + attempt.setup_failure() +
                      (requested ? "; unset STEPCAST_ISOLATION to use another" : ""));
    }
    announce(introduction, mechanism, reach, obstacle);
    Ending ending = attempt.finish();
    abort_if_interrupted();
    if (attempt.is_disk_full()) abort_for_full_disk();
    if (const std::string path = attempt.refused_path(); !path.empty()) {
      std::fprintf(stderr,
                   "isolation: overlays do not support the access to %s, so ignore any error "
                   "above. The command starts again; STEPCAST_ISOLATION=read-only would skip the "
                   "first attempt\n",
                   path.c_str());
      requested.reset();
      g_first_mechanism = Mechanism::kReadOnly;
      continue;
    }
    if (ending.outcome.empty()) print_output(std::exchange(ending.withheld_output, ""));
    if (const std::string peers = blocked_peers(scratch_); !peers.empty()) {
      ending.advice = "\nThe isolation has blocked access to " + peers +
                      ". If the script needs that, use `stepcast capture --allow-network`, under "
                      "which it can change and delete data there";
      if (std::filesystem::exists(scratch_.folder() / kStalledFile))
        fail(ending, ErrorKind::kInput, "the command only waits and retries, so it was stopped");
    }
    if (ending.outcome.empty() && (ending.code == kNotExecutable || ending.code == kNotFound))
      throw Error(ErrorKind::kIo, "cannot start " + command.words.front() +
                                      " or a program that it calls; activate the environment in "
                                      "which you train");
    ending.has_run_out_of_space = attempt.has_reported(ENOSPC) || attempt.has_reported(EDQUOT);
    if (mechanism != Mechanism::kLibrary &&
        (attempt.has_reported(EROFS) || attempt.has_reported(EACCES)))
      ending.advice +=
          "\nThe kernel denies a write that cannot be redirected, such as one of a static program. "
          "If that is the error above, run that program beforehand, and remove it from the command "
          "(tools/manual/isolation.md)";
    return ending;
  }
} catch (const std::system_error& error) {
  if (error.code().value() == ENOSPC || error.code().value() == EDQUOT) abort_for_full_disk();
  throw Error(ErrorKind::kIo, std::string("cannot start the command: ") + error.what());
}

std::vector<std::string> IsolatedRun::files_read() const {
  return paths_in(scratch_.folder() / preload::kReadsFile);
}

void IsolatedRun::fail(const Ending& ending, ErrorKind kind, const std::string& message,
                       std::string_view code) const {
  print_output(ending.withheld_output);
  if (!ending.has_run_out_of_space)
    throw Error(kind, {Problem{.message = message + ending.advice, .code = code}});
  abort_for_full_disk();
}

void IsolatedRun::abort_for_full_disk() const {
  throw Abort(ErrorKind::kIo, scratch_.folder().parent_path().string() +
                                  ": no space left on the device for the files that the command "
                                  "writes; free some, or set TMPDIR to a larger local disk");
}

}  // namespace stepcast::cli
