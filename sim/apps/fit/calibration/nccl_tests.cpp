#include "sim/apps/fit/calibration/nccl_tests.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <map>

#include "sim/apps/fit/calibration/nccl_tests_runs.h"
#include "sim/base/file_io.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr std::size_t kMaxLogBytes = 100u << 20;

/// Maps the name of a collective, as it appears in executable and log file names but without
/// underscores, to its operation.
constexpr std::array<std::pair<std::string_view, CollectiveKind>, 7> kPrograms{{
    {"allreduce", CollectiveKind::kAllReduce},
    {"allgather", CollectiveKind::kAllGather},
    {"reducescatter", CollectiveKind::kReduceScatter},
    {"alltoall", CollectiveKind::kAllToAll},
    {"sendrecv", CollectiveKind::kSendRecv},
    {"broadcast", CollectiveKind::kBroadcast},
    {"reduce", CollectiveKind::kReduce},
}};

bool is_letter(char c) { return (c | 0x20) >= 'a' && (c | 0x20) <= 'z'; }

/// Returns the operation that `word` names, ignoring case, underscores and hyphens.
std::optional<CollectiveKind> op_of_word(std::string_view word) {
  std::string name = lower_case(word);
  std::erase_if(name, [](char c) { return c == '_' || c == '-'; });
  for (const auto& [known, op] : kPrograms)
    if (name == known) return op;
  return std::nullopt;
}

/// Returns the length of the prefix of `text` that spells `name`, ignoring underscores and hyphens
/// inside it. Returns 0 if there is no such prefix.
std::size_t end_of_name(std::string_view text, std::string_view name) {
  std::size_t at = 0;
  for (const char c : name) {
    while (at > 0 && at < text.size() && (text[at] == '_' || text[at] == '-')) ++at;
    if (at == text.size() || text[at++] != c) return 0;
  }
  return at;
}

/// Returns the collective that a file name mentions, if it mentions exactly one: "alltoall-2n.log"
/// does, but "alltoallv.log" and "all_reduce-and-all_gather.log" do not.
std::optional<CollectiveKind> op_of_file(const std::string& file) {
  const std::string name = lower_case(std::filesystem::path(file).filename().string());
  std::optional<CollectiveKind> found;
  for (std::string_view rest(name); !rest.empty();) {
    std::size_t end = 0;
    const auto* const known = std::ranges::find_if(kPrograms, [&](const auto& program) {
      end = end_of_name(rest, program.first);
      return end > 0;
    });
    rest.remove_prefix(std::max<std::size_t>(1, end));
    if (known == kPrograms.end()) continue;
    const bool goes_on = !rest.empty() && is_letter(rest[0]) && !rest.starts_with("perf");
    if (goes_on || (found && *found != known->second)) return std::nullopt;
    found = known->second;
  }
  return found;
}

std::string unknown_program(const std::string& program) {
  std::string known;
  for (const BenchOpInfo& op : bench_ops())
    known += (known.empty() ? "" : ", ") + std::string(op.name);
  return "\"" + program + "\" is not a supported operation (" + known +
         "); omit this log, or name the operation with --op";
}

/// Returns the collectives that are consistent with the log's ratio busbw / algbw, which depends
/// only on the collective and the number of ranks. Returns all collectives if the ratio is
/// uninformative: if the two bandwidths are equal, or were printed with too few significant digits.
std::vector<CollectiveKind> ops_with_bandwidths_of(const FoundRun& found, std::int64_t members) {
  constexpr double kTolerance = 0.01;
  const auto alike = [](double a, double b) { return std::abs(a / b - 1) < kTolerance; };
  const bool says_nothing =
      members < 2 || found.algbw < kLeastPreciseAlgbw || alike(found.busbw, found.algbw);
  std::vector<CollectiveKind> ops;
  for (const BenchOpInfo& row : bench_ops())
    if (says_nothing ||
        alike(busbw_factor(row.op, static_cast<int>(members)), found.busbw / found.algbw))
      ops.push_back(row.op);
  return ops;
}

std::string names_of(const std::vector<CollectiveKind>& ops) {
  std::string names;
  for (const CollectiveKind op : ops)
    names += (names.empty() ? "" : " or ") + std::string(name_of(op));
  return names.empty() ? "no operation" : names;
}

/// Returns the operation of the log's executable, or else the one that the user specified, or else
/// the one in a heading or in the file name.
std::optional<CollectiveKind> stated_op(const FoundRun& found, const NcclTestsHints& hints,
                                        std::optional<CollectiveKind> by_file) {
  if (found.program && found.program->op && !found.program->is_title) return found.program->op;
  return hints.op ? hints.op : found.program ? found.program->op : by_file;
}

/// Determines which collective an nccl-tests run measured. This is the collective named by the
/// user, the log or the file name. If none is named, it is the only collective that matches the
/// log's ratio busbw / algbw. Sets `why` to an error message if the collective is unknown or
/// contradicts that ratio.
std::optional<CollectiveKind> op_of_run(const FoundRun& found, const NcclTestsHints& hints,
                                        std::optional<CollectiveKind> by_file, std::int64_t members,
                                        std::string& why) {
  const bool program_says = !hints.op && found.program && !found.program->is_title;
  if (program_says && !hints.ranks) return found.program->op;
  const std::optional<CollectiveKind> said = stated_op(found, hints, by_file);
  const std::vector<CollectiveKind> possible = ops_with_bandwidths_of(found, members);
  if (!said && possible.size() == 1) return possible.front();
  if (!said) {
    why =
        "neither the log nor its name says which operation ran; name the file like "
        "all_reduce-2n.log, write a line like all_reduce_perf before each table, or pass --op to "
        "calibrate-network";
  } else if (std::ranges::find(possible, *said) == possible.end()) {
    const std::string factor = std::to_string(found.busbw / found.algbw).substr(0, 5);
    why = "its busbw is " + factor + " times its algbw, which is " + names_of(possible) +
          " among " + std::to_string(members) + " ranks, and not " + std::string(name_of(*said)) +
          "; " +
          (hints.ranks ? "check --gpus and --op"
                       : "write a line like all_gather_perf before each table, or pass --op to "
                         "calibrate-network");
  }
  return said;
}

/// Returns the collective in the file's name, unless a run in the log names a different one.
std::optional<CollectiveKind> op_by_file(const std::string& file,
                                         const std::vector<FoundRun>& runs) {
  const std::optional<CollectiveKind> op = op_of_file(file);
  const bool is_contradicted = std::ranges::any_of(
      runs, [&](const FoundRun& run) { return run.program && run.program->op != op; });
  return is_contradicted ? std::nullopt : op;
}

/// Returns the members of each communicator group, as positions in the list of ranks sorted by
/// host. Returns an empty list if all ranks are in one group.
std::vector<std::vector<std::int64_t>> groups_of(const std::vector<FoundRun::Rank>& ranks) {
  // Maps each host name to its index, in order of first appearance.
  std::map<std::string_view, std::size_t> hosts;
  std::vector<std::pair<std::size_t, std::int64_t>> by_host;  // each rank's host index and group
  by_host.reserve(ranks.size());
  for (const FoundRun::Rank& rank : ranks)
    by_host.emplace_back(hosts.try_emplace(rank.host, hosts.size()).first->second, rank.group);
  std::ranges::stable_sort(by_host, {}, &std::pair<std::size_t, std::int64_t>::first);
  std::map<std::int64_t, std::vector<std::int64_t>> groups;
  for (std::size_t i = 0; i < by_host.size(); ++i)
    groups[by_host[i].second].push_back(static_cast<std::int64_t>(i));
  std::vector<std::vector<std::int64_t>> result;
  if (groups.size() > 1)
    for (auto& [number, group] : groups) result.push_back(std::move(group));
  return result;
}

/// Returns why the timings of a run cannot be used, or an empty string if they can.
std::string useless(const FoundRun& found, const NcclTestsRun& run) {
  if (!found.useless.empty()) return found.useless;
  const std::size_t members = run.groups.empty() ? 0 : run.groups.front().size();
  if (std::ranges::any_of(run.groups, [&](const auto& group) { return group.size() != members; }))
    return "its groups (NCCL_TESTS_SPLIT) have different numbers of ranks, but the log has one "
           "time for all of them";
  if (run.ranks == 1 || members == 1)
    return "every rank was alone, and sent nothing; under mpirun or srun nccl-tests must be built "
           "with MPI=1. If rank lines were removed from the log, restore them, or pass --gpus and "
           "--nodes to calibrate-network";
  return "";
}

}  // namespace

std::optional<NamedProgram> program_in(std::string_view line) {
  std::optional<NamedProgram> program;
  for (std::size_t at = line.find("_perf"); at != std::string_view::npos;
       at = line.find("_perf", at + 1)) {
    std::size_t begin = at;
    while (begin > 0 && (is_letter(line[begin - 1]) || line[begin - 1] == '_')) --begin;
    const std::string_view stem = line.substr(begin, at - begin);
    if (stem.empty() || line.substr(at + 5).starts_with('.')) continue;
    const std::optional<CollectiveKind> op = op_of_word(stem);
    // A folder or a job may be called "nccl_perf" or "high_performance", which is no executable.
    if (!op && !is_one_of(stem, {"alltoallv", "gather", "hypercube", "scatter"}) &&
        line.find("test starting") == std::string_view::npos)
      continue;
    if (program && program->name != std::string(stem) + "_perf") return std::nullopt;
    program = NamedProgram{.name = std::string(stem) + "_perf", .op = op};
  }
  return program;
}

std::optional<NamedProgram> title_in(std::string_view line) {
  constexpr int kMaxWords = 8;  // A longer line is not taken for a heading.
  std::optional<NamedProgram> title;
  int words = 0;
  while (!line.empty()) {
    const auto* const end =
        std::ranges::find_if_not(line, [](char c) { return is_letter(c) || c == '_' || c == '-'; });
    const std::string_view word = line.substr(0, static_cast<std::size_t>(end - line.begin()));
    line.remove_prefix(std::min(word.size() + 1, line.size()));
    if (std::ranges::none_of(word, is_letter)) continue;
    ++words;
    const std::optional<CollectiveKind> op = op_of_word(word);
    if (!op) continue;
    if (title && title->op != op) return std::nullopt;
    title = NamedProgram{.name = std::string(word), .op = op, .is_title = true};
  }
  // "reduce" and "broadcast" also occur in ordinary sentences, so accept them as a heading only if
  // they are the only word on the line.
  const bool is_plain =
      title && (title->op == CollectiveKind::kReduce || title->op == CollectiveKind::kBroadcast);
  return words <= (is_plain ? 1 : kMaxWords) ? title : std::nullopt;
}

NcclTestsLog complete_log(const std::string& file, std::vector<FoundRun> runs,
                          const NcclTestsHints& hints, std::vector<Problem> problems) {
  NcclTestsLog log;
  const auto problem = [&](int line, std::string message) {
    return Problem{.file = file, .line = line, .message = std::move(message)};
  };
  for (const FoundRun& run : runs)
    if (run.cut) log.left_out.push_back(*run.cut);
  std::erase_if(runs, [](const FoundRun& run) { return run.points.empty(); });
  if (runs.empty() && problems.empty())
    problems.push_back(problem(
        0, "contains no nccl-tests result rows; expected the table it prints, or its JSON (-J)"));
  const std::optional<CollectiveKind> by_file = op_by_file(file, runs);
  for (FoundRun& found : runs) {
    const RunSize size = size_of_run(found, hints, stated_op(found, hints, by_file));
    if (found.useless.empty()) found.useless = size.missing;
    NcclTestsRun run{.file = file,
                     .ranks = size.ranks,
                     .hosts = size.hosts,
                     .gpu = found.ranks.empty() ? "" : found.ranks.front().gpu,
                     .launch = found.launch,
                     .points = std::move(found.points),
                     .groups = groups_of(found.ranks)};
    if (hints.ranks) run.groups.clear();
    if (!hints.op && found.program && !found.program->op) {
      Problem unknown = found.program->place;
      unknown.message = unknown_program(found.program->name);
      log.left_out.push_back(std::move(unknown));
      continue;
    }
    if (const std::string why = useless(found, run); !why.empty()) {
      log.left_out.push_back(problem(found.line, why));
      continue;
    }
    const std::int64_t members = run.groups.empty() ? run.ranks : std::ssize(run.groups.front());
    std::string doubt;
    run.op = op_of_run(found, hints, by_file, members, doubt).value_or(CollectiveKind{});
    if (!doubt.empty()) problems.push_back(problem(found.line, doubt));
    if (run.ranks < 1)
      problems.push_back(problem(found.line,
                                 "has no \"# Rank ... on HOST device\" lines; give the whole log, "
                                 "or pass --gpus and --nodes to calibrate-network"));
    else if (run.hosts < 1 || run.hosts > run.ranks)
      problems.push_back(problem(found.line, "the number of nodes = " + std::to_string(run.hosts) +
                                                 " must be between 1 and the number of ranks, " +
                                                 std::to_string(run.ranks) + "; pass --nodes"));
    log.runs.push_back(std::move(run));
  }
  if (log.runs.empty()) problems.insert(problems.end(), log.left_out.begin(), log.left_out.end());
  if (!problems.empty()) throw Error(ErrorKind::kInput, std::move(problems));
  return log;
}

NcclTestsLog parse_nccl_tests(const std::string& text, const std::string& name,
                              const NcclTestsHints& hints) {
  const std::string plain = utf8_text(text, name);
  const std::size_t first = plain.find_first_not_of(" \t\r\n");
  const bool is_json = first != std::string::npos && plain[first] == '{';
  return is_json ? parse_nccl_tests_json(plain, name, hints)
                 : parse_nccl_tests_text(plain, name, hints);
}

NcclTestsLog read_nccl_tests(const std::string& path, const NcclTestsHints& hints) {
  return parse_nccl_tests(read_text_file(path, kMaxLogBytes), path, hints);
}

}  // namespace stepcast
