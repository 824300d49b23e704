// Imports verl's two supervised trainers: fsdp_sft_trainer, and the newer sft_trainer, whose
// `engine` setting selects FSDP or Megatron.
#include <algorithm>

#include "sim/apps/rl/verl/verl_reader.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

class VerlSftReader : VerlReader {
 public:
  using VerlReader::VerlReader;

  ImportedRun read() && {
    const bool has_engine = settings_.program.find("fsdp_sft_trainer") == std::string::npos;
    const std::string engine = config_.word("engine", "fsdp");
    refuse_if(!is_listed(engine, "fsdp fsdp2 megatron"), "engine", "this trainer");
    refuse_if(config_.word("trainer.device") == "npu", "trainer.device", "an NPU");
    refuse_if(!settings_.config_name.empty() &&
                  !is_listed(settings_.config_name, "sft_trainer sft_trainer_engine"),
              "--config-name", "the configuration file " + settings_.config_name);
    config_.raise_problems();
    read_model("model.path model.partial_pretrain");
    const std::int64_t gpus = config_.has("nproc_per_node")
                                  ? gpus_of("nnodes", "nproc_per_node", 1)
                                  : gpus_of("trainer.nnodes", "trainer.n_gpus_per_node", 1);
    const VerlTrainerKeys keys{has_engine ? "engine." : "model.fsdp_config.", "engine.", "optim.",
                               "engine.strategy engine"};
    if (engine == "megatron")
      read_megatron(keys, gpus);
    else
      read_fsdp(keys, "ulysses_sequence_parallel_size engine.ulysses_sequence_parallel_size", gpus);
    // fsdp_sft_trainer removes the padding only with Ulysses sequence parallelism.
    const bool is_padded = has_engine ? config_.word("data.pad_mode", "no_padding") != "no_padding"
                                      : !config_.on("use_remove_padding") || plan_.cp == 1;
    read_batch(has_engine && config_.on("data.use_dynamic_bsz", true), is_padded);
    std::string batching = is_padded ? "padded_to_max" : "padding_free";
    if (!is_padded && !config_.on("model.use_remove_padding", true)) batching = "padded";
    const auto samples = static_cast<double>(samples_of_epoch(batch_));
    const double epochs = samples > 0 ? config_.number("trainer.total_epochs", 4) : 0;
    const bool reads_steps =
        samples > 0 || !settings_.unknown.contains("trainer.total_training_steps");
    const double steps = reads_steps ? config_.number("trainer.total_training_steps", 0) : 0;
    const double limit = steps * static_cast<double>(batch_);
    check_settings();
    JsonWriter json;
    begin_scenario(json, gpus);
    // fsdp_sft_trainer calls PyTorch's cross entropy under autocast, which casts the logits to
    // fp32.
    write_batch(json, batching, has_engine ? "fused" : "plain");
    if (samples > 0 || limit > 0) {
      json.key("run");
      json.begin_object(JsonWriter::Layout::kOneLine);
      const bool stops_early = limit > 0 && (samples == 0 || limit < epochs * samples);
      json.member("samples", stops_early ? limit : samples);
      json.member("epochs", stops_early ? 1 : epochs);
      json.end_object();
    }
    json.end_object();
    return {.scenario = json.text(), .notes = setting_notes(settings_.assumed, settings_.left_out)};
  }

 private:
  void read_batch(bool is_dynamic, bool is_padded) {
    batch_ = config_.count("data.train_batch_size", 256);
    seq_len_ = options_.seq_len > 0 ? options_.seq_len : config_.count("data.max_length", 1024);
    if (options_.mean_length == 0 && !is_padded)
      settings_.assumed.push_back(
          assumption_note("samples_at_limit",
                          "every sample has the limit of " + std::to_string(seq_len_) +
                              " tokens; --mean-length changes that",
                          {{"tokens", std::to_string(seq_len_)}}, "--mean-length"));
    const std::int64_t of_replica = std::max<std::int64_t>(batch_ / plan_.dp, 1);
    const std::int64_t mean =
        options_.mean_length > 0 && !is_padded ? options_.mean_length : seq_len_;
    std::int64_t& size = plan_.micro_batch_size;
    if (is_dynamic)
      size = config_.count("data.max_token_len_per_gpu", 8192) * plan_.cp / mean;
    else
      size = config_.count("data.micro_batch_size_per_gpu", 4);
    size = std::clamp<std::int64_t>(size, 1, of_replica);
    if (config_.has("data.micro_batch_size"))
      leave_out_beside_step(settings_.left_out,
                            "data.micro_batch_size, which verl ignores since 0.2");
    const std::int64_t microbatches = (of_replica + size - 1) / size;
    // Dynamic batching yields microbatches of about equal size, so round down to a divisor of the
    // replica's batch.
    while (is_dynamic && of_replica % size != 0) --size;
    if (of_replica / size > microbatches)
      leave_out(settings_.left_out, "data.use_dynamic_bsz: about " + std::to_string(microbatches) +
                                        " uneven microbatches are predicted as " +
                                        std::to_string(of_replica / size) + " smaller ones");
  }

  void write_batch(JsonWriter& json, const std::string& batching, const char* loss) const {
    json.key("training");
    json.begin_object();
    json.member("global_batch_size", batch_);
    json.member("seq_len", seq_len_);
    write_training(json, loss);
    if (options_.mean_length > 0) {
      json.key("lengths");
      json.begin_object(JsonWriter::Layout::kOneLine);
      json.member("mean", options_.mean_length);
      json.member("sd", options_.length_sd >= 0 ? options_.length_sd : options_.mean_length / 2);
      json.end_object();
      json.member("batching", batching);
    }
    json.end_object();
  }

  std::int64_t batch_ = 0, seq_len_ = 0;
};

}  // namespace

ImportedRun read_verl_sft(VerlSettings& settings, const FrameworkOptions& options) {
  return VerlSftReader(settings, options).read();
}

}  // namespace stepcast
