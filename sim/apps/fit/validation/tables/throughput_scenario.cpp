#include "sim/apps/fit/validation/tables/throughput_scenario.h"

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "sim/apps/fit/validation/tables/data_tables.h"
#include "sim/apps/fit/validation/tables/step_row.h"
#include "sim/base/json_writer.h"
#include "sim/model/composition.h"
#include "sim/predict/stage_memory.h"

namespace stepcast {
namespace {

/// Benchmark settings that published throughput tables omit: the model file, the sample length, the
/// optimizer, and where images are decoded. Each value comes from the benchmark's scripts or data,
/// and is not tuned to the predictions.
struct Benchmark {
  std::string model;  ///< name of the shipped model file
  std::string stack;  ///< name of the built-in software stack
  std::string optimizer;
  std::int64_t seq_len = 1;  ///< tokens per sequence; 1 if samples are images or audio
  /// Some benchmarks have a later training phase with longer sequences. These are that phase's
  /// maximum and mean sequence length, padded to a multiple of 64. Both are 0 if there is no such
  /// phase.
  std::int64_t longest = 0, mean_of_longest = 0;
  /// The fraction of the tokens for which vocabulary logits are computed. BERT masks 15 % of the
  /// tokens [Devlin et al. 2018], and the benchmark scripts compute logits only for those.
  /// Question-answering benchmarks compute none.
  double predicted_tokens = 1;
  /// Samples packed into one sequence, without padding.
  std::int64_t packed = 1;
  /// Whether the table gives the batch size in tokens instead of sequences. Each GPU then processes
  /// as many sequences as fit into micro_batch_size tokens.
  bool batch_in_tokens = false;
  /// Images per GPU and microbatch, if the table does not specify it.
  std::int64_t images = 0;
  /// Whether the host's CPU cores decode JPEG images.
  bool decoded_by_host = false;
};

/// Returns the benchmark settings for a row of a throughput table, or nothing if it is unknown.
std::optional<Benchmark> find_benchmark(const ThroughputRow& row) {
  for (const CsvCells& known : data_rows("benchmarks")) {
    const std::string framework = known.text("framework");
    if (known.text("published") != row.model || (!framework.empty() && framework != row.framework))
      continue;
    return Benchmark{.model = known.text("model"),
                     .stack = known.text("stack"),
                     .optimizer = known.text("optimizer"),
                     .seq_len = known.integer("seq_len").value_or(1),
                     .longest = known.integer("longest").value_or(0),
                     .mean_of_longest = known.integer("mean_of_longest").value_or(0),
                     .predicted_tokens = known.number("predicted_tokens").value_or(1),
                     .packed = known.integer("packed").value_or(1),
                     .batch_in_tokens = known.flag("batch_in_tokens").value_or(false),
                     .images = known.integer("images").value_or(0),
                     .decoded_by_host = known.flag("decoded_by_host").value_or(false)};
  }
  return std::nullopt;
}

/// Explains why find_benchmark() has no benchmark for `row`: returns the unsupported feature that
/// the row's model needs, such as "recurrent layers". Returns "" if the model is not recognized.
std::string missing_for(const ThroughputRow& row) {
  const CsvCells* const known = find_data_row("unsupported_models", row.model);
  return known ? known->text("needs") : "";
}

/// The relative standard deviation of speed among GPUs of the same model. With values from 0.02 to
/// 0.025, the published speedups of 2 to 256 GPUs over one GPU are predicted without bias, for
/// image and text models in every precision. Measurements in data centers found 0.02 to 0.05 [Sinha
/// et al. 2022, Not All GPUs Are Created Equal].
constexpr double kGpuSpeedVariation = 0.02;

/// Returns why the row cannot be predicted, or an empty string if it can.
std::string objection(const ThroughputRow& row, const std::optional<Benchmark>& benchmark) {
  if (!benchmark) {
    const std::string parts = missing_for(row);
    return "model \"" + row.model + "\" " +
           (parts.empty() ? "is none of the known benchmarks"
                          : "needs parts that are not modeled: " + parts);
  }
  if (row.num_gpus < 1) return "n_gpus was not published";
  if (!precision_of(row.precision))
    return row.precision.empty() ? "precision was not published"
                                 : "precision " + row.precision + " is not modeled";
  if (!row.micro_batch_size && !row.global_batch_size && benchmark->images == 0)
    return "micro_batch_size was not published";
  if (row.micro_batch_size.value_or(1) < 1 || row.global_batch_size.value_or(1) < 1)
    return "micro_batch_size and global_batch_size must be above 0";
  if (row.global_batch_size &&
      *row.global_batch_size / row.num_gpus < row.micro_batch_size.value_or(1))
    return "global_batch_size must be at least n_gpus x micro_batch_size";
  return row.seq_len.value_or(1) < 1 && benchmark->batch_in_tokens ? "seq_len must be above 0" : "";
}

/// Builds the data-parallel scenario for one row of a throughput table.
class ReplicaScenario {
 public:
  ReplicaScenario(const ThroughputRow& row, const Benchmark& benchmark, const Model& model,
                  const Cluster& cluster, std::string stack, const RowLibrary& library)
      : row_(row),
        benchmark_(benchmark),
        model_(model),
        cluster_(cluster),
        stack_(std::move(stack)),
        library_(library) {
    const std::int64_t all = row.global_batch_size.value_or(
        row.micro_batch_size.value_or(benchmark.images) * row.num_gpus);
    const std::int64_t each = row.micro_batch_size.value_or(all / row.num_gpus);
    const std::int64_t samples =
        benchmark.batch_in_tokens ? row.seq_len.value_or(benchmark.seq_len) : benchmark.packed;
    micro_batch_size_ = std::max<std::int64_t>(each / samples, 1);
    // Round the global batch down to a whole number of microbatches. A real run may end with a
    // smaller microbatch, but the scenario needs equal sizes.
    const std::int64_t microbatches = all / samples / micro_batch_size_ / row.num_gpus;
    global_batch_size_ = std::max<std::int64_t>(microbatches, 1) * micro_batch_size_ * row.num_gpus;
  }

  RowOutcome outcome() const {
    std::vector<Note> assumptions;
    const auto from_benchmark = [&](const std::string& field, std::int64_t value) {
      assumptions.push_back(assumption_note(
          "from_benchmark", field + " " + std::to_string(value) + " (the benchmark's)"));
    };
    if (!row_.micro_batch_size && !row_.global_batch_size)
      from_benchmark("micro_batch_size", benchmark_.images);
    if (const std::int64_t samples = global_batch_size_ * benchmark_.packed;
        !benchmark_.batch_in_tokens && row_.global_batch_size.value_or(samples) != samples)
      assumptions.push_back(assumption_note(
          "from_benchmark",
          "global_batch_size " + std::to_string(samples) + " (whole microbatches)"));
    const std::int64_t seq_len = row_.seq_len ? *row_.seq_len : assumed_seq_len();
    if (!row_.seq_len && seq_len > 1) from_benchmark("seq_len", seq_len);
    return parse_row(text(seq_len), std::move(assumptions), library_);
  }

 private:
  /// Returns the sequence length to assume for a row that omits it. Some benchmarks have a later
  /// training phase with longer sequences. Benchmarks fill their GPUs' memory, so that phase is
  /// assumed if it fits.
  std::int64_t assumed_seq_len() const {
    if (benchmark_.longest == 0) return benchmark_.seq_len;
    const RowOutcome longest = parse_row(text(benchmark_.longest), {}, library_);
    const auto* const read = std::get_if<RowScenario>(&longest);
    const bool fits = read && fits_in_memory(read->scenario, read->scenario.plan);
    return fits ? benchmark_.mean_of_longest : benchmark_.seq_len;
  }

  std::string text(std::int64_t seq_len) const {
    JsonWriter json;
    json.begin_object();
    json.member("name", row_.id);
    write_model_member(json);
    json.member("topology", library_.reference(row_.cluster));
    json.member("num_gpus", row_.num_gpus);
    json.member("gpu_speed_variation", kGpuSpeedVariation);
    write_data_loader(json);
    json.member("stack", library_.reference(stack_));
    write_plan_and_training(json, seq_len);
    const double samples =
        static_cast<double>(global_batch_size_) *
        static_cast<double>(row_.sample_unit.starts_with("tok") ? seq_len : benchmark_.packed);
    write_published(json,
                    {.step_time = Seconds(samples / row_.samples_per_s),
                     .peak_memory = Bytes(0),
                     .source = row_.source},
                    row_.id);
    json.end_object();
    return json.text();
  }

  void write_model_member(JsonWriter& json) const {
    json.key("model");
    if (benchmark_.predicted_tokens == 1) return json.value(benchmark_.model);
    Model masked = model_;
    masked.masked_token_fraction = benchmark_.predicted_tokens;
    write_model(json, masked);
  }

  void write_data_loader(JsonWriter& json) const {
    const double rate =
        decoded_images_per_s(row_.cluster, std::min(cluster_.topology.node.gpus, row_.num_gpus));
    if (!benchmark_.decoded_by_host || rate == 0) return;
    json.key("data_loader");
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("samples_per_s_per_node", rate);
    json.end_object();
  }

  void write_plan_and_training(JsonWriter& json, std::int64_t seq_len) const {
    json.key("plan");
    json.begin_object();
    json.member("dp", row_.num_gpus);
    json.member("micro_batch_size", micro_batch_size_);
    json.member("overlap_grad_reduce", true);
    // Use the default of DistributedDataParallel's bucket_cap_mb.
    json.member("bucket_size", "25 MiB");
    json.end_object();
    json.key("training");
    json.begin_object();
    json.member("global_batch_size", global_batch_size_);
    if (!counts_samples(model_)) json.member("seq_len", seq_len);
    json.member("precision", row_.precision);
    json.member("optimizer", benchmark_.optimizer);
    json.end_object();
  }

  const ThroughputRow& row_;
  const Benchmark& benchmark_;
  const Model& model_;
  const Cluster& cluster_;
  std::string stack_;
  const RowLibrary& library_;
  std::int64_t micro_batch_size_ = 1, global_batch_size_ = 1;
};

/// The ImageNet images per second that a CPU core decodes, crops and resizes when all cores are
/// busy. Runs of ResNet-50 and EfficientNet-B0 on single GPUs and whole nodes of V100 and A100
/// imply 194 to 217.
constexpr double kImagesPerCore = 200;
/// The fraction by which a CPU core's clock rises when the other cores are idle.
constexpr double kBoost = 0.2;

}  // namespace

ThroughputRow read_throughput_row(const CsvTable& table, const CsvRecord& record) {
  const CsvCells cells(table, record);
  ThroughputRow row;
  row.id = cells.text("id");
  row.kind = cells.text("kind");
  row.quality = cells.text("quality");
  row.framework = cells.text("framework");
  row.cluster = cells.text("cluster");
  row.source = cells.text("source");
  row.num_gpus = cells.integer("n_gpus").value_or(0);
  row.model = cells.text("model");
  row.seq_len = cells.integer("seq_len");
  row.micro_batch_size = cells.integer("micro_batch_size");
  row.global_batch_size = cells.integer("global_batch_size");
  row.precision = cells.keyword("precision");
  row.samples_per_s = cells.number("samples_per_s").value_or(0);
  row.sample_unit = cells.keyword("sample_unit");
  if (row.samples_per_s <= 0)
    throw Error(ErrorKind::kInput, {Problem{.file = table.file,
                                            .line = record.line,
                                            .path = "samples_per_s",
                                            .message = "= \"" + cells.text("samples_per_s") +
                                                       "\" must be a positive number"}});
  return row;
}

std::string scaling_group_of(const ThroughputRow& row) {
  const std::string batch = std::to_string(row.micro_batch_size.value_or(
      row.global_batch_size.value_or(0) / std::max<std::int64_t>(row.num_gpus, 1)));
  std::string group;
  for (const std::string& part : {row.framework, row.model, row.cluster, row.precision, batch})
    group += part + "|";
  return group + std::to_string(row.seq_len.value_or(0));
}

RowOutcome to_scenario(const ThroughputRow& row, RowLibrary& library,
                       const std::string& stack_name) {
  const std::optional<Benchmark> benchmark = find_benchmark(row);
  if (const std::string text = objection(row, benchmark); !text.empty()) return SkipReason{text};
  const Model* const model = library.model(benchmark->model);
  if (!model) return SkipReason{"there is no model file \"" + benchmark->model + "\""};
  const Cluster* const cluster = library.cluster(row.cluster);
  if (!cluster) return unknown_cluster(row.cluster);
  const std::string stack = stack_name.empty() ? benchmark->stack : stack_name;
  if (!library.stack(stack, cluster->topology.device.generation))
    return SkipReason{"no stack profile \"" + stack + "\""};
  return ReplicaScenario(row, *benchmark, *model, *cluster, stack, library).outcome();
}

double decoded_images_per_s(const std::string& cluster, std::int64_t gpus) {
  const CsvCells* const host = find_data_row("hosts", cluster);
  if (!host) return 0;
  const double cores = host->number("cores").value();
  const double busy = std::min(cores, host->number("workers").value() * static_cast<double>(gpus));
  return busy * kImagesPerCore * (1 + kBoost * (1 - busy / cores));
}

}  // namespace stepcast
