// The defaults of a reinforcement learning (RL) job without a scenario file.
#include <algorithm>
#include <bit>
#include <numeric>

#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/model/parts.h"
#include "sim/question/defaults.h"
#include "sim/scenario/spellings.h"

namespace stepcast {
namespace {

class RlDefaults {
 public:
  /// The arguments must outlive this object.
  RlDefaults(Draft& job, const Question& question, const Library& library)
      : job_(job), question_(question), library_(library) {}

  void choose() {
    const Model model = named_model(job_, library_);
    const Topology topology = named_topology(job_, library_);
    const std::int64_t gpus = choose_gpus(job_, question_, topology);
    const std::int64_t pool = job_.count("rl.generation.gpus", 0);
    const std::int64_t longest = choose_batch(std::max<std::int64_t>(gpus - pool, 1));
    const bool is_megatron = choose_stack(model, topology.device);
    if (topology.device.peak_bf16 == FlopsPerSec{})
      job_.assume("training.precision", "fp16", "--precision");
    if (!question_.needs_plan) return;
    choose_engine(model, topology, pool > 0 ? pool : gpus);
    choose_plan(model, is_megatron, gpus - pool);
    if (pool == 0) job_.assume("rl.offload", "true", "--set");
    constexpr std::int64_t kUsualBudget = 16384;
    if (!job_.is_given("plan.micro_batch_size"))
      job_.assume("rl.token_budget", std::to_string(std::max(longest, kUsualBudget)), "--set");
  }

 private:
  /// Chooses defaults for the prompt and response lengths, and for batch sizes that divide evenly
  /// among the trainer's `gpus` GPUs. Returns the maximum prompt length plus the maximum response
  /// length.
  std::int64_t choose_batch(std::int64_t gpus) {
    constexpr std::int64_t kUsualPrompts = 512, kUsualMinibatch = 512;
    const auto power_of_two = [](std::int64_t least) {
      return static_cast<std::int64_t>(std::bit_ceil(static_cast<std::uint64_t>(least)));
    };
    const std::int64_t odd = gpus / std::gcd(gpus, power_of_two(gpus));
    const std::int64_t prompts = job_.assume(
        "rl.prompts", std::max<std::int64_t>(kUsualPrompts / power_of_two(odd), 1) * odd,
        "--prompts");
    const std::int64_t samples = job_.assume("rl.samples_per_prompt", 8, "--samples-per-prompt");
    std::int64_t minibatches =
        std::clamp<std::int64_t>(prompts * samples / kUsualMinibatch, 1, prompts);
    const std::int64_t replicas = std::gcd(gpus, prompts * samples);
    while (prompts % minibatches != 0 || prompts * samples / minibatches % replicas != 0)
      --minibatches;
    job_.assume("rl.minibatches", minibatches, "--minibatches");
    constexpr std::int64_t kUsualPrompt = 200, kUsualResponse = 1000;
    const std::int64_t prompt_limit = job_.count("rl.prompt_lengths.max", kUsualPrompt);
    const std::int64_t prompt = job_.assume(
        "rl.prompt_lengths.mean",
        prompt_limit >= kUsualPrompt ? kUsualPrompt : std::max<std::int64_t>(prompt_limit / 4, 1),
        "--prompt-length");
    const std::int64_t usual_limit = power_of_two(4 * kUsualResponse);
    const std::int64_t limit = job_.count("rl.response_lengths.max", usual_limit);
    const std::int64_t response =
        job_.assume("rl.response_lengths.mean",
                    limit == usual_limit ? kUsualResponse : std::max<std::int64_t>(limit / 4, 1),
                    "--response-length");
    return job_.assume("rl.prompt_lengths.max", power_of_two(4 * prompt), "--max-prompt-length") +
           job_.assume("rl.response_lengths.max", power_of_two(4 * response),
                       "--max-response-length");
  }

  /// Chooses the training software, and returns whether it is Megatron-Core.
  bool choose_stack(const Model& model, const Device& device) {
    const bool needs_megatron =
        model.experts.are_used() || job_.count("plan.tp", 1) * job_.count("plan.pp", 1) > 1;
    const std::string usual = needs_megatron ? "megatron-core" : "transformers";
    job_.assume("stack", usual, "--stack");
    const std::string stack = job_.get("stack").value_or(usual);
    // Default to FlashAttention-2 if the GPU and the heads allow it. It requires Ampere or later,
    // which is detected by the GPU's support for bf16.
    if (library_name(stack, library_, &Library::stack_file) == "transformers" &&
        device.peak_bf16 > FlopsPerSec{} &&
        std::ranges::all_of(layer_types(model),
                            [](const LayerType& layer) { return layer.model.head_dim <= 256; }))
      job_.assume("stack.attention", "flash2");
    job_.assume("training.loss", "fused");
    const std::optional<Stack> loaded = changed_stack(job_, library_);
    if (!loaded) return false;
    // The stacks of older releases and of forks name no framework.
    const Framework framework = loaded->software.framework;
    return framework == Framework::kMegatron ||
           (framework == Framework::kAny && stack.find("megatron") != std::string::npos);
  }

  /// Chooses the TP size of the generation engine. It is doubled until the 16-bit weights take at
  /// most a third of a GPU's memory, which leaves about as much for the KV cache.
  void choose_engine(const Model& model, const Topology& topology, std::int64_t gpus) {
    std::int64_t tp = 1;
    while (6 * count_parameters(model).total / tp > topology.device.memory_capacity.value() &&
           gpus % (2 * tp) == 0 && why_not_divisible(model, 2 * tp).empty())
      tp *= 2;
    job_.assume("rl.generation.tp", tp, "--generation-tp");
  }

  void choose_plan(const Model& model, bool is_megatron, std::int64_t gpus) {
    if (has_complete_plan(job_)) return;
    job_.assume("plan.zero_stage", is_megatron ? 1 : 3);
    job_.assume("plan.recompute", "full", "--recompute");
    if (job_.count("plan.tp", 1) > 1) job_.assume("plan.sequence_parallel", "true");
    if (job_.count("plan.cp", 1) > 1)
      job_.assume("plan.cp_exchange", is_megatron ? "ring" : "ulysses");
    if (!is_megatron && job_.count("plan.zero_stage", 3) == 3)
      job_.assume("plan.defer_grad_sync", "false");
    if (!is_megatron || !model.experts.are_used()) return;
    job_.assume("plan.ep",
                std::gcd(std::max<std::int64_t>(gpus / job_.count("plan.pp", 1), 1),
                         std::gcd<std::int64_t>(model.experts.count, 8)),
                "--ep");
    job_.assume("plan.etp", 1);
  }

  Draft& job_;
  const Question& question_;
  const Library& library_;
};

}  // namespace

void add_rl_defaults(Draft& job, const Question& question, const Library& library) {
  RlDefaults(job, question, library).choose();
}

}  // namespace stepcast
