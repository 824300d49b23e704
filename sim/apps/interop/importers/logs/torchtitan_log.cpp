// Reads the lines of torchtitan's trainer and of its components/metrics.py:
//
//   [rank0]:[titan] 2026-06-12 00:39:20,410 - root - INFO - step: 20  loss: 6.38  memory:
//   48.87GiB(51.44%)  tps: 4,376  tflops: 253.41  mfu: 25.62%
//
// `tps` is tokens per second and GPU since the previous line, and `memory` the reserved peak.
#include <algorithm>
#include <utility>

#include "sim/apps/interop/importers/logs/log_readers.h"
#include "sim/apps/interop/importers/logs/torchtitan_messages.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr std::pair<std::string_view, RunFact> kFactsOfMesh[] = {
    {"pp", RunFact::kPipelineParallel},
    {"cp", RunFact::kContextParallel},
    {"tp", RunFact::kTensorParallel},
};

/// Maps each dimension of the device mesh to the NAME in torchtitan's setting
/// parallelism.NAME_degree.
constexpr std::pair<std::string_view, const char*> kDegreesOfMesh[] = {
    {"dp_replicate", "data_parallel_replicate"},
    {"pp", "pipeline_parallel"},
    {"cp", "context_parallel"},
    {"tp", "tensor_parallel"},
    {"ep", "expert_parallel"},
    {"etp", "expert_tensor_parallel"}};

/// Converts the repr() of a Python dictionary of plain values into JSON.
std::string json_of_python(std::string_view text) {
  constexpr std::pair<std::string_view, std::string_view> kWords[] = {
      {"None", "null"}, {" inf", " null"}, {"True", "true"}, {"False", "false"},
      {"(", "["},       {",)", "]"},       {")", "]"}};
  std::string json;
  char quote = '\0';
  while (!text.empty()) {
    const auto* const word = std::ranges::find_if(
        kWords, [&](const auto& row) { return quote == '\0' && text.starts_with(row.first); });
    if (word != std::end(kWords)) {
      json += word->second;
      text.remove_prefix(word->first.size());
      continue;
    }
    const char letter = text[0];
    if (letter == quote || (quote == '\0' && (letter == '\'' || letter == '"'))) {
      quote = quote == '\0' ? letter : '\0';
      json += '"';
    } else {
      if (letter == '"') json += '\\';
      json += letter;
    }
    text.remove_prefix(1);
  }
  return json;
}

/// Returns blank lines to prepend to a logged configuration, so that errors in it show the log's
/// line numbers.
std::string lines_before(const PlainLine& line) {
  const auto count = static_cast<std::size_t>(line.number - 1);
  std::string feeds(count < kMaxLineBytes ? count : 0, '\n');
  return feeds;
}

/// Returns whether `text` starts like a line of indented json.dumps() output. This excludes
/// interleaved output such as "warnings.warn(".
bool is_json_line(std::string_view text) {
  return text.find_first_of("\"[]{}-0123456789") == 0 ||
         is_listed(text, "true true, false false, null null, Infinity* NaN*");
}

/// Returns a launcher's line prefix without digits and spaces, which makes it equal for all ranks.
std::string without_digits(std::string_view labels) {
  std::string form(labels);
  std::erase_if(form, [](char c) { return c == ' ' || (c >= '0' && c <= '9'); });
  return form;
}

constexpr const char* kCutConfig =
    "the configuration that begins here is cut off; import the run's TOML file with --log";
constexpr const char* kBrokenConfig =
    "a line break or other output has broken this line of the configuration; join the "
    "line, or import the run's TOML file with --log";

class TorchtitanLogReader final : public LogReader {
 public:
  void add(const PlainLine& line) override {
    if (config_labels_ && read_config_line(line)) return;
    if (line.has("GiB(") && line.has("step:")) return read_step(line);
    if (!line.has("INFO")) return;
    read_settings_of_message(line);
    if (const auto mesh = text_after(line.text, "device mesh with "))
      read_mesh(*mesh, line.number);
    else if (line.has("Trainer is initialized") || line.has("Training starts at step"))
      read_batch(line);
    else if (const auto json = text_after(line.text, "Running with configs: "))
      begin_config(*json, line);
    else if (const auto dictionary = text_after(line.text, "Running with args: {"))
      read_dictionary(*dictionary, line);
    else if ((has_begun() || line.has("[titan]")) && line.has(" total parameters") &&
             line.has("Model "))
      header().state(RunFact::kParameters, count_after(line.text, "size:", " total"), line.number);
  }

  bool has_begun() const override { return log_.format != LogFormat::kUnknown; }
  TrainingLog finish() override {
    if (config_labels_ && log_.torchtitan_config.empty()) reject_config(config_line_, kCutConfig);
    if (log_.torchtitan_config.empty() && !log_.broken_configuration) {
      log_.torchtitan_config = inferred_titan_config(log_);
      log_.is_config_inferred = !log_.torchtitan_config.empty();
    }
    return std::move(log_);
  }

 private:
  /// Returns the run that a start-up message belongs to. If steps were already logged, the message
  /// begins a new run.
  TrainingLog& header() {
    if (log_.has_steps) {
      log_ = {};
      starts_run_ = true;
    }
    log_.format = LogFormat::kTorchtitan;
    return log_;
  }

  void read_settings_of_message(const PlainLine& line) {
    // Ignore the message if the log is not yet known to be torchtitan's, since other programs print
    // similar messages. Also ignore it after the first step, when it may be a delayed rank's copy.
    if (log_.has_steps || !(has_begun() || line.has("[titan]"))) return;
    add_settings_of_titan_message(line.text, log_.torchtitan_settings);
    if (line.has("Using pipeline schedule "))
      log_.state(RunFact::kPipelineStages, count_after(line.text, "microbatches and", " stages"),
                 line.number);
  }

  void read_step(const PlainLine& line) {
    if (line.has("validate step:") || !(line.has("tps:") || line.has("wps:"))) return;
    log_.has_steps = true;
    log_.format = LogFormat::kTorchtitan;
    const Bytes reserved = logged_size(number_after(line.text, "memory:", "GiB("), 1 << 30);
    if (reserved > log_.memory.reserved) {
      const auto rank = number_after(launcher_labels(line.text), "[rank", "]");
      log_.memory = {.reserved = reserved,
                     .rank = static_cast<std::int64_t>(rank.value_or(-1)),
                     .is_rank_local = true};
    }
  }

  /// Reads the parallelism degrees from the description of the device mesh, which is either
  /// "['dp_shard', 'tp'], [4, 2]" or "parallelism: pp=1, dp_replicate=1, dp_shard=4, ...".
  void read_mesh(std::string_view text, std::int64_t line) {
    const bool is_whole =
        text.find(", ep=") != std::string_view::npos || std::ranges::count(text, ']') == 2;
    if (!is_whole) return;
    std::vector<std::string> names;
    std::vector<std::int64_t> degrees;
    for (const std::string& word : split_at(text, "[]()',= ")) {
      if (const auto degree = number_of<int>(word))
        degrees.push_back(*degree);
      else if (word != "parallelism:")
        names.push_back(word);
    }
    if (names.size() != degrees.size()) return;
    std::map<std::string_view, std::int64_t> mesh;
    std::int64_t gpus = 1;
    for (std::size_t i = 0; i < names.size(); ++i) {
      mesh[names[i]] = degrees[i];
      // Expert parallelism reuses the ranks of the other dimensions, so it adds no GPUs.
      if (!is_one_of(names[i], {"ep", "etp"})) gpus *= degrees[i];
      if (gpus < 1 || gpus > (1 << 24)) return;
    }
    header().state(RunFact::kGpus, gpus, line);
    // Features are applied after the mesh is built, so earlier ones may be of a failed start.
    std::erase_if(log_.torchtitan_settings,
                  [](const auto& row) { return !is_listed(row.first, "model.name model.flavor"); });
    for (const auto& [name, fact] : kFactsOfMesh)
      log_.state(fact, mesh.contains(name) ? mesh[name] : 1, line);
    // The mesh of 0.2.0 has no "ep". With the default etp of 1, experts span these dimensions.
    if (mesh.contains("dp_shard_mod_ep")) {
      mesh["ep"] = 1;
      for (const char* name : {"dp_shard_in_ep", "cp", "tp"})
        if (mesh.contains(name)) mesh["ep"] *= mesh[name];
    }
    for (const auto& [name, degree] : kDegreesOfMesh)
      if (mesh[name] > 1)
        log_.torchtitan_settings["parallelism." + std::string(degree) + "_degree"] =
            std::to_string(mesh[name]);
  }

  void read_batch(const PlainLine& line) {
    header();
    const std::int64_t length = std::max(count_after(line.text, "sequence length", ","),
                                         count_after(line.text, "maximum context length", ","));
    log_.state(RunFact::kSeqLen, length, line.number);
    log_.state(RunFact::kGlobalBatch, count_after(line.text, "global batch size", ","),
               line.number);
    // Since 2026 torchtitan logs the batch size in tokens, so convert it to sequences. The message
    // is "8192 tokens per DP rank, 65536 tokens per train step".
    if (length > 0)
      log_.state(RunFact::kGlobalBatch, count_after(line.text, "per DP rank,", " tokens") / length,
                 line.number);
  }

  void reject_config(std::int64_t line, const char* message) {
    log_.broken_configuration = {
        .line = static_cast<int>(line), .message = message, .related = {"--log"}};
  }

  void read_dictionary(std::string_view text, const PlainLine& line) {
    const bool is_whole = std::ranges::count(text, '}') == std::ranges::count(text, '{') + 1;
    if (is_whole) {
      text = text.substr(0, text.rfind('}') + 1);
      header().torchtitan_config = lines_before(line) + "{" + json_of_python(text);
      log_.broken_configuration.reset();
    } else if (header().torchtitan_config.empty()) {
      reject_config(line.number, kCutConfig);
    }
  }

  void begin_config(std::string_view text, const PlainLine& line) {
    const std::string_view labels = launcher_labels(line.text);
    // Ignore this copy of the configuration if another rank's copy is already being read.
    if (config_labels_ && *config_labels_ != labels) return;
    header().broken_configuration.reset();
    config_ = lines_before(line) + std::string(text);
    config_line_ = line.number;
    config_labels_ = labels;
  }

  /// Appends `line` to `config_` and returns true if the line continues the JSON configuration that
  /// is being read. Returns false for any other output.
  bool read_config_line(const PlainLine& line) {
    const std::string_view labels = launcher_labels(line.text);
    const bool is_own = labels == *config_labels_;
    const std::string_view text = line.text.substr(is_own ? config_labels_->size() : 0);
    const bool is_last = is_own && (text.starts_with('}') || text.starts_with(" }"));
    if (!is_last && !(is_own && text.starts_with("  ") && is_json_line(bare_line(text)))) {
      // This line does not continue the JSON, but interleaved output may have left a fragment of
      // the JSON in it. Check for that here, because the incomplete JSON might still parse without
      // error.
      const bool is_of_other_rank =
          !is_own && without_digits(labels) == without_digits(*config_labels_);
      const bool has_piece = is_of_other_rank ? line.has(*config_labels_ + "  ")
                                              : is_rest_of_number(text) || line.has("\":");
      if (has_piece && !log_.broken_configuration) reject_config(line.number, kBrokenConfig);
      return false;
    }
    std::string json(text);
    // Python writes a limit that is turned off, such as max_norm, as Infinity, which JSON lacks.
    constexpr std::string_view kUnlimited = ": Infinity";
    if (const std::size_t at = json.find(kUnlimited); at != std::string::npos)
      json.replace(at, kUnlimited.size(), ": null");
    config_ += "\n" + json;
    if (is_last) log_.torchtitan_config = config_;
    if (is_last || config_.size() > 2 * kMaxLineBytes) config_labels_.reset();
    return true;
  }

  TrainingLog log_;
  std::string config_;
  std::int64_t config_line_ = 0;
  /// The launcher's line prefix, such as "[rank0]:", of the rank whose configuration is being read.
  /// Unset outside the configuration.
  std::optional<std::string> config_labels_;
};

}  // namespace

std::unique_ptr<LogReader> torchtitan_log_reader() {
  return std::make_unique<TorchtitanLogReader>();
}

}  // namespace stepcast
