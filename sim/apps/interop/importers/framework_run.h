// A training run as described by a framework's files, before conversion to a scenario.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/apps/interop/importers/logs/logged_model.h"
#include "sim/apps/interop/importers/versions/package_versions.h"
#include "sim/apps/interop/settings/flag_list.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/note.h"
#include "sim/model/model.h"
#include "sim/plan/plan.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The Trainer's logged counts, averaged per step and summed over all GPUs. A field is 0 if it was
/// not logged.
struct LoggedWork {
  double flops = 0;  ///< from total_flos: 6 x padded tokens x non-embedding parameters
  double padded_tokens = 0, real_tokens = 0;
  double samples = 0;  ///< approximate, since it is derived from the logged throughput
  /// Whether `flops` may count only half of the 4-bit weights. Transformers before 4.34 counts a
  /// byte with two such weights as one parameter.
  bool may_halve_4_bit_weights = false;
};

// Handles settings in an imported file that the importer does not recognize. They may change the
// run, so they stop the import unless the user allows them with --accept.

struct UnknownSetting {
  std::string name = {};  ///< the setting's name, as spelled in the file
  std::string file = {};
  int line = 0;  ///< 0: not known
};

/// Appends to `unknown` each setting that the importer never looked up and for which `is_harmless`
/// returns false. Call it after all settings have been read.
void add_unknown_settings(FlagList& settings, const std::function<bool(const Flag&)>& is_harmless,
                          std::vector<UnknownSetting>& unknown);

/// Throws Error(kUnsupported) if `unknown` has settings that are not in `accepted`, the names given
/// with --accept. The error lists all such settings. Names are compared without leading dashes and
/// with `_` equal to `-`. The name "all" accepts every setting.
void require_accepted(std::span<const UnknownSetting> unknown,
                      std::span<const std::string> accepted);

/// Removes from `unknown`, and returns, the settings whose names suggest no effect on a training
/// step. This is meant for logs: a log prints every setting of its framework release, so most
/// unknown settings in it are just new options at their defaults.
std::vector<UnknownSetting> take_settings_beside_step(std::vector<UnknownSetting>& unknown);

/// Returns the names, separated by commas.
std::string listed_names(std::span<const UnknownSetting> unknown);

/// Returns `error` with a line that names the `unknown` settings, if any, as a possible cause.
Error with_unknown_causes(const Error& error, std::span<const UnknownSetting> unknown);

// Restates errors about an imported scenario as errors about the file that the user wrote.

/// Identifies the setting in the user's config file from which a scenario field was imported.
struct FieldSource {
  std::string field = {};    ///< the scenario field, such as "plan.tp"
  std::string setting = {};  ///< the setting's name as written in the user's file
  /// The setting's line number, or 0 if the setting is absent or its line is unknown.
  int line = 0;
};

/// Maps a scenario field to the framework settings that it can be imported from.
struct FieldSettings {
  std::string_view field;
  /// Space-separated setting names. The field comes from the first name that is present in the
  /// file.
  std::string_view settings;
};

/// Returns the name and line of the setting in `settings` from which `row.field` was imported.
FieldSource source_of_field(FlagList& settings, const FieldSettings& row);

/// Returns `error` restated for the user's input. Problems located in the generated file
/// `scenario`, which the user has not seen, are changed to name the imported `file` and the
/// corresponding settings.
Error in_terms_of_settings(const Error& error, const std::string& scenario, const std::string& file,
                           const std::vector<FieldSource>& sources);

struct FrameworkRun {
  Model model;
  /// The name of a built-in model; if set, it is used instead of `model`.
  std::string shipped_model;
  bool changes_model = false;  ///< `model` is a changed copy, so it applies despite --model
  Plan plan;
  Training training;
  std::string stack;  ///< the name of the software stack preset, such as "deepspeed"
  /// The kernel launch mode, written to the scenario as stack.launch. If empty, the default of the
  /// software stack applies.
  std::string launch;
  /// On/off options of the training software `stack`, as pairs of JSON key and value.
  std::vector<std::pair<std::string, bool>> switches;
  /// Further overrides of the software stack, as (JSON key, value) pairs. `choices` holds the
  /// options with string values, such as "attention". `traits` and `integer_traits` hold the
  /// boolean and integer entries of stack.traits.
  std::vector<std::pair<std::string, std::string>> choices;
  std::vector<std::pair<std::string, bool>> traits;
  std::vector<std::pair<std::string, std::int64_t>> integer_traits;
  /// Whether fused attention has dropout, which matters only with some kernels.
  bool has_fused_attention_dropout = false;
  double samples = 0;  ///< samples per epoch; 0 if the length of the run is unknown
  double epochs = 1;
  /// Whether only the mean sample length is known. The maximum, which determines peak memory, is
  /// then unknown.
  bool has_only_mean_length = false;
  /// For each guessed value that affects the step time, the command-line option that supplies the
  /// real value, such as "--gpus N".
  std::vector<std::string> guessed;
  std::int64_t num_gpus = 0;  ///< 0 if the files do not specify it
  /// The reasons why `num_gpus` could not be read from the launch script.
  std::vector<Problem> gpu_problems;
  /// The number of microbatches per data-parallel replica and step. If training.global_batch_size
  /// is 0, the global batch size is derived from this count and the number of GPUs.
  std::int64_t microbatches = 1;
  std::int64_t shard_groups = 1;  ///< number of FSDP shard groups; above 1 means HSDP
  /// The assumptions that the import made where the framework's config files give no value, one
  /// sentence each.
  std::vector<Note> assumed;
  /// The settings in the framework's config files that the prediction ignores, one sentence each.
  std::vector<Note> left_out;
  /// The settings in the framework's config files that the importer did not recognize.
  std::vector<UnknownSetting> unknown;
  /// The step time and memory measured in the run's log. measured.source is empty if there is no
  /// measurement.
  Published measured;
  /// The framework setting that each scenario field came from, so that errors can name it.
  std::vector<FieldSource> sources;
  /// The same run under other releases that it may use. Each has a `release`, such as "TRL before
  /// 1.7".
  std::vector<FrameworkRun> other_releases;
  std::string release;
  std::string imported_from;                       ///< see Scenario::imported_from
  std::map<std::string, std::string> environment;  ///< the variables that its script exports
  std::int64_t gpus_per_node = 0;                  ///< see Placement::gpus_per_node
  std::int64_t eval_batch_size = 0;                ///< see Scenario::eval_batch_size
};

/// Import options: what the user specifies in addition to a framework's config files.
struct FrameworkOptions {
  std::string name = {};      ///< name of the scenario
  std::string topology = {};  ///< the cluster, as a built-in name or a file path
  std::int64_t num_gpus = 0;  ///< the number of GPUs, or 0 to read it from the config files
  /// A built-in model name or a path, or empty to use the config files' model.
  std::string model = {};
  std::int64_t seq_len = 0;      ///< the sequence length, or 0 to read it from the config files
  std::int64_t samples = 0;      ///< the number of samples in the dataset, or 0 if unknown
  std::int64_t mean_length = 0;  ///< the mean sample length in tokens, or 0 if unknown
  std::int64_t length_sd = -1;   ///< the standard deviation of the sample lengths, or -1 if unknown
  /// The path of a dataset or of a file that lists sample lengths. If empty, the dataset named in
  /// the config files is used.
  std::string lengths = {};
  /// The path of the tokenizer.json that counts the dataset's tokens. If empty, the model's own
  /// tokenizer is used.
  std::string tokenizer = {};
  /// The number of samples that the log reports for the dataset, or 0 if unknown. With packing, the
  /// log counts each packed sequence as one sample.
  std::int64_t logged_samples = 0;
  LoggedWork logged_work = {};
  LoggedModel logged_model = {};
  std::vector<std::string> accepted = {};  ///< unknown settings to ignore, or "all"
  /// The library in which models are looked up by name. If null, importers skip the steps that need
  /// the model's dimensions.
  const Library* library = nullptr;
  PackageVersions versions = {};  ///< the versions that the user or the run's files state
};

/// Selects unfused attention for a 32-bit run, because FlashAttention requires a 16-bit dtype. Does
/// nothing if the config already chose an attention kernel or uses context parallelism.
void choose_attention_for_precision(FrameworkRun& run);

/// Writes a scenario's `left_out`: those of `notes` that make its prediction uncertain.
void write_omissions(JsonWriter& json, std::vector<Note> notes);

/// Returns the scenario JSON of an imported training job, with dp derived from the number of GPUs.
/// Throws Error(kUsage) if neither `run` nor `options` gives the number of GPUs, Error(kInfeasible)
/// if tp * cp * pp does not divide it, and Error(kUnsupported) for unknown settings that are not in
/// `options.accepted`.
std::string scenario_text(FrameworkRun run, const FrameworkOptions& options);

}  // namespace stepcast
