// Turns a question into a scenario, as the command line does: with defaults for what it leaves
// open, the lengths of a data set, and the evidence of the user's measured runs.
//
//   const Library library = find_library();
//   Question question{.flags = {"model=llama3-8b", "topology=h100"}};
//   question.measured = {"run.log"};
//   const Report report = predict(resolve(question, library).load(library)).report;
//   for (const std::string& warning : report.warnings) std::puts(warning.c_str());
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sim/question/defaults.h"
#include "sim/question/notes.h"

namespace stepcast {

class DataSetCache;
struct RlScenario;

/// Returns an empty cache, with which several variants of one question read a data set only once.
/// It does not notice that a file has changed, so drop it with the question.
std::shared_ptr<DataSetCache> new_data_set_cache();

struct Question {
  std::string scenario = {};  ///< a name, a path or JSON text; empty: the changes give everything
  /// The overrides from named flags, such as "training.base_weights=nf4_double" for --qlora. Unlike
  /// `sets`, they also select related defaults, such as the LoRA rank.
  Changes flags = {};
  Changes sets = {};                       ///< the values of --set, which follow the flags
  std::vector<std::string> measured = {};  ///< the paths of --measured
  std::string tokenizer = {};
  bool needs_plan = true;               ///< false for a search, which chooses the plan
  std::int64_t num_gpus = 0;            ///< replaces the number in the changes, unless it is 0
  std::int64_t accumulation_steps = 0;  ///< 0: not given
  std::optional<OpenSize> open_size = {};
  /// The topology is only the first of several that are compared.
  bool has_several_clusters = false;
  NoteListener on_note = {};
  std::function<void(const std::string& work)> on_work = {};  ///< called before long work
  std::shared_ptr<DataSetCache> data_sets = {};
  double tokens = 0;  ///< the value of --tokens, which the default batch follows; 0: not given
  /// Whether a plan search may replace the framework's default plan (choose_default_plan()). It
  /// applies only if the user gives neither a scenario nor a plan setting.
  bool fits_plan = false;
  /// A step time in the user's own scenario counts as if --measured named that file.
  bool learns_from_scenario = false;
};

/// A scenario's name, path or JSON text, and the changes to apply to it (scenario/written_out.h).
struct ScenarioSource {
  std::string scenario;
  Changes changes;
  /// The Hugging Face model name and the data set path as the user gave them. In `changes` they are
  /// replaced by a model and by sample lengths.
  std::string checkpoint = {}, data_set = {};
  Notes notes{};
  /// The plan is the framework's default: neither the user nor a search chose it (plan_gap.h).
  bool has_usual_plan = false;

  /// These load the scenario with its warnings. They throw as load_scenario() does.
  Scenario load(const Library& library) const;
  OpenScenario load_open(const Library& library, std::int64_t num_gpus = 0) const;
  RlScenario load_rl(const Library& library) const;
  /// Returns whether the scenario has `rl`, so that only load_rl() accepts it (rl/rl_prediction.h).
  bool is_rl(const Library& library) const;
  /// Returns the scenario as a single command-line argument: its JSON text with the changes applied
  /// or, if there are none, the argument as it was given.
  std::string as_argument(const Library& library) const;
};

/// Returns the source of the scenario that `question` asks about. Throws Error(kUsage) if there is
/// neither a scenario nor a model and a topology, and the errors of the files that it reads.
ScenarioSource resolve(const Question& question, const Library& library);

/// Returns `scenario` with `changes`. If they change the number of GPUs, tp, pp or cp but not dp,
/// adds a change that makes dp be derived again. Likewise, it removes the fields of RL that would
/// override a change, such as `rl.steps`.
ScenarioSource changed_source(const std::string& scenario, const Library& library, Changes changes);

/// Returns `changes` with abbreviations expanded: the key "gpus" to num_gpus, and "3T" to its
/// digits.
Changes spelled_out(Changes changes);

}  // namespace stepcast
