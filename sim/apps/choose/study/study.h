// A study is a parameter sweep: it varies fields of a scenario and searches for the best plan of
// each configuration (a "question"). Configurations are independent, so they run in worker
// processes, and shards of them on other machines. Results are stored as they arrive: an
// interrupted study resumes where it stopped, with byte-identical output.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/search/search.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct Study {
  std::string name;
  /// The name of a built-in scenario, or a path relative to the working directory.
  std::string scenario;
  /// The swept fields, each as a path such as "training.seq_len" and a list of values. Every
  /// combination of values is one configuration. In their numbering, the last field changes
  /// fastest.
  std::vector<std::pair<std::string, std::vector<std::string>>> vary;

  std::size_t num_questions() const;
  /// Returns the scenario overrides of configuration `number`, such as {"num_gpus=64",
  /// "training.seq_len=8192"}.
  std::vector<std::string> changes(std::size_t number) const;
};

/// Returns whether the file describes a parameter sweep, that is, has the key "vary".
bool is_study(const std::string& path);
/// Loads a parameter sweep; tools/manual/choosing-a-plan.md has the fields. Throws Error listing
/// every problem.
Study load_study(const std::string& path);

/// One machine's share of a parameter sweep: the configurations whose number modulo `count` is
/// `index`.
struct Shard {
  std::size_t index = 0, count = 1;
};
/// Parses a shard of a parameter sweep, written as "3/64". Throws Error(kUsage).
Shard parse_shard(const std::string& text);
/// Returns the shard of a parameter sweep that this process computes, based on the environment
/// variables of a Slurm array, srun or mpirun. If none are set, the shard covers all
/// configurations. Throws Error(kUsage) if the variables show that there are several processes but
/// not how many.
Shard shard_of_environment();

/// Persistent storage for the results of a parameter sweep. Keys and results are lines of text.
class AnswerStore {
 public:
  virtual ~AnswerStore() = default;
  virtual std::map<std::string, std::string> all() = 0;
  /// Stores a result durably: after the call, it survives a process or machine crash.
  virtual void keep(const std::string& key, const std::string& answer) = 0;
};

struct StudyOptions {
  Shard shard = {};
  int workers = 0;  ///< number of worker processes; 0: one per CPU core
  /// A callback that returns the options for the parallelism plan search of a scenario.
  std::function<SearchOptions(const Scenario& question)> options_for = {};
  /// The search options as text. Results that were stored under other options are ignored.
  std::string options_text = {};
  std::function<void(std::size_t done, std::size_t total)> progress = {};
};

struct StudyAnswer {
  std::size_t number = 0;
  /// The result of one configuration of the sweep, as a line of JSON. It has the key `plan` with
  /// the predicted numbers, or the key `refused` with the error. It is nullopt if not computed yet.
  std::optional<std::string> answer{};
  /// The error message if the worker process crashed, and crashed again on the retry. Failures are
  /// not saved in the AnswerStore.
  std::string failure{};
  /// The stepcast version that computed `answer`; empty if it is the current version.
  std::string_view earlier_version{};
};

/// Runs a parameter sweep: computes the results that `store` (may be null) lacks, and returns the
/// shard's results in order. A stored result is reused if its input files and the options are
/// unchanged, and if it was computed by this version of stepcast or by one in kEarlierVersions.
std::vector<StudyAnswer> run_study(const Study& study, const Library& library,
                                   const StudyOptions& options, AnswerStore* store);

/// Returns the results of a parameter sweep that `store` already has, in order, without computing
/// any.
std::vector<StudyAnswer> known_answers(const Study& study, const Library& library,
                                       const StudyOptions& options, AnswerStore& store);

std::string study_table(const Study& study, const std::vector<StudyAnswer>& answers);
std::string study_json(const Study& study, const std::vector<StudyAnswer>& answers);

/// Returns CSV with a row for each configuration's result, and with a column for each field that
/// varies.
std::string study_csv(const Study& study, const std::vector<StudyAnswer>& answers);

}  // namespace stepcast
