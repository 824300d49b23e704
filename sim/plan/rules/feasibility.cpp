#include "sim/plan/rules/feasibility.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "sim/base/plain_text.h"
#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/plan/expert_grid.h"
#include "sim/plan/job_kernels.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/rules/compatibility.h"
#include "sim/plan/rules/composition_rules.h"
#include "sim/plan/rules/divisors.h"
#include "sim/plan/rules/expert_rules.h"
#include "sim/plan/rules/replica_rules.h"
#include "sim/plan/rules/schedule_rules.h"
#include "sim/plan/rules/server_rules.h"
#include "sim/plan/rules/site_rules.h"
#include "sim/plan/rules/task_rules.h"
#include "sim/plan/teacher.h"
#include "sim/plan/weight_options.h"
#include "sim/topology/generation.h"

namespace stepcast {
namespace {

std::string text(std::int64_t number) { return std::to_string(number); }

bool supports(const NodeGroup& group, Dtype dtype, ScaleRecipe recipe) {
  if (group.device.peak(dtype) == FlopsPerSec{0}) return false;
  const Capabilities& gpu = group.device.capabilities();
  if (size_of(dtype) > 1) return true;
  if (recipe == ScaleRecipe::kMxfp8) return gpu.block_scaling && gpu.mxfp8_training;
  return recipe != ScaleRecipe::kNvfp4 || gpu.block_scaling;
}

/// Checks a plan against the model and the cluster, with one method for each group of rules. All
/// methods run, so that the user sees every problem at once.
class PlanCheck {
 public:
  PlanCheck(const Model& model, std::span<const LayerType> layers, const Plan& plan,
            const Training& training, const Topology& topology, std::int64_t num_gpus,
            const Traits& traits)
      : model_(model),
        plan_(plan),
        training_(training),
        topology_(topology),
        num_gpus_(num_gpus),
        traits_(traits),
        layers_(layers) {}

  std::vector<Problem> run() && {
    check_positive();
    // Stop if any size is not positive, because the checks below divide by these sizes.
    if (!problems_.empty()) return std::move(problems_);
    add_all(check_sites(plan_));
    if (!problems_.empty()) return std::move(problems_);
    check_gpus();
    add_all(check_compatibility(model_, layers_, plan_, training_, traits_));
    check_model();
    add_all(check_experts(model_, plan_, training_));
    check_sequence_parallel();
    check_context_parallel();
    check_attention_chunks();
    check_kernels();
    add_all(check_tasks(model_, plan_, training_));
    check_tensor_overlap();
    add_all(check_schedule(model_, plan_, training_, traits_));
    check_batch();
    check_positions();
    check_precision();
    add_all(check_lengths(plan_, training_));
    check_teacher();
    add_all(check_weight_options(model_, plan_, training_));
    check_sparse_products();
    check_sharding();
    check_compression();
    add_all(check_servers(plan_, topology_, num_gpus_));
    return std::move(problems_);
  }

 private:
  void add_all(std::vector<Problem> problems) {
    for (Problem& problem : problems) problems_.push_back(std::move(problem));
  }

  void check_model() {
    const std::size_t before = problems_.size();
    add_all(check_composition(model_, plan_, training_));
    if (problems_.size() > before) return;
    check_tensor_parallel();
    check_sizes();
    for (const LayerType& layer : plan_.tp > 1 ? layers_ : std::span<const LayerType>())
      for (const std::string& name : layer.kind.blocks)
        if (const std::string why =
                why_not_sharded(*layer.model.block(name), layer.model.hidden_size, plan_.tp);
            !why.empty())
          return problems_.push_back({.path = "plan.tp",
                                      .message = "= " + text(plan_.tp) +
                                                 " is not supported for the generic block \"" +
                                                 name + "\": " + why + "; use tp 1",
                                      .unsupported = true});
  }

  void add(std::string path, std::string message) {
    problems_.push_back({.path = std::move(path), .message = std::move(message)});
  }

  void check_kernels() {
    for (const KernelRule* const rule :
         job_kernel_rules(model_, layers_, plan_, training_, traits_))
      if (rule->form == KernelForm::kCannotStart)
        add("stack.attn_implementation",
            "= flash_attention cannot start: " + std::string(rule->text) + " (" +
                std::string(rule->source) + "); " + std::string(rule->fix));
    if (const ExpertPlan& experts = plan_.experts;
        traits_.expert_kernel == ExpertKernel::kFusedDispatch && experts.ranks > 1 &&
        (experts.ranks > topology_.node.gpus || ExpertGrid(plan_).tensor_ranks > 1 ||
         experts.dispatcher == ExpertPlan::Dispatcher::kAllGather))
      add("plan.ep",
          "= " + text(experts.ranks) +
              " with fused_dispatch needs etp = 1, another dispatcher than all_gather, and at most "
              "the " +
              text(topology_.node.gpus) +
              " GPUs of an NVLink domain; change them, or set stack.experts to another kernel");
    if (traits_.attn_implementation != AttentionApi::kFlash) return;
    const std::int64_t capability = find_generation(topology_.device.generation).lowest_capability;
    if (capability > 0 && capability < 80)
      add("stack.attn_implementation",
          "= flash_attention cannot start: FlashAttention needs Ampere or a later GPU; use SDPA");
  }

  void check_positive() {
    const auto positive = [&](const char* path, std::int64_t value) {
      if (value < 1) add(path, "= " + text(value) + " must be at least 1");
    };
    positive("plan.tp", plan_.tp);
    positive("plan.pp", plan_.pp);
    positive("plan.dp", plan_.dp);
    positive("plan.cp", plan_.cp);
    positive("plan.sites", plan_.sites);
    positive("plan.virtual_stages", plan_.virtual_stages);
    positive("plan.ep", plan_.experts.ranks);
    positive("plan.micro_batch_size", plan_.micro_batch_size);
    positive("plan.bucket_size", plan_.bucket_size.value());
    positive("training.global_batch_size", training_.global_batch_size);
    positive("training.seq_len", training_.seq_len);
    positive("num_gpus", num_gpus_);
  }

  void check_gpus() {
    const bool shares = plan_.cp > 1;
    if (plan_.world_size() != num_gpus_)
      add("plan", std::string(": tp * ") + (shares ? "cp * " : "") + "pp * dp = " + text(plan_.tp) +
                      " * " + (shares ? text(plan_.cp) + " * " : "") + text(plan_.pp) + " * " +
                      text(plan_.dp) + " = " + text(plan_.world_size()) +
                      " must be num_gpus = " + text(num_gpus_) + gpus_way_out());
    if (num_gpus_ > topology_.num_gpus())
      add("num_gpus",
          "= " + text(num_gpus_) + " must be at most the " +
              counted(topology_.num_gpus(), topology_.ranks_per_gpu > 1 ? "place" : "GPU") +
              " of " + topology_.name + " (" + counted(topology_.num_nodes, "node") + " of " +
              text(topology_.node.gpus) + "); use fewer, or a cluster with more nodes" +
              (topology_.num_nodes == 1 ? " (--nodes repeats this server)" : ""));
  }
  std::string gpus_way_out() const {
    const std::int64_t replica = plan_.tp * plan_.cp * plan_.pp;
    if (num_gpus_ % replica == 0) return "; use dp = " + text(num_gpus_ / replica);
    return "; change one of them";
  }

  /// Records a problem unless tp divides `value`, the model dimension called `name`.
  void check_tp_divides(const char* name, std::int64_t value) {
    if (value % plan_.tp != 0)
      add("plan.tp", "= " + text(plan_.tp) + " must divide " + name + " = " + text(value) + " (" +
                         divisors_text(value, plan_.tp) + ")");
  }

  /// Checks that tp divides the dimensions of each layer type. Only the first type that fails is
  /// reported.
  void check_tensor_parallel() {
    const std::size_t before = problems_.size();
    for (const LayerType& layer : layers_)
      if (problems_.size() == before) check_tensor_parallel(layer.model, layer.kind);
  }
  void check_tensor_parallel(const Model& layer, const LayerKind& kind) {
    // Also check the attention heads if the model uses multi-token prediction. Its modules always
    // contain attention, even if this layer does not.
    const bool attends = kind.used_mixer() == Mixer::kAttention || layer.more_predictions > 0;
    if (attends) check_tp_divides("num_heads", layer.num_heads);
    check_tp_divides("hidden_size", layer.hidden_size);
    if (kind.mlp && !layer.experts.are_used())
      check_tp_divides("ffn_hidden_size", layer.ffn_hidden_size);
    if (is_recurrent(kind.mixer)) check_recurrent_heads(layer, kind.mixer);
    if (!attends) return;
    // DTensor does not replicate KV heads, so tp must divide their number. Other frameworks also
    // allow a larger tp, by replicating each KV head on tp / num_kv_heads ranks.
    if (traits_.dtensor)
      check_tp_divides("num_kv_heads", layer.num_kv_heads);
    else if (layer.num_kv_heads % plan_.tp != 0 && plan_.tp % layer.num_kv_heads != 0)
      add("plan.tp", "= " + text(plan_.tp) +
                         " must divide num_kv_heads = " + text(layer.num_kv_heads) +
                         " or be a multiple of it (" + divisors_text(layer.num_kv_heads, plan_.tp) +
                         ", " + text(2 * layer.num_kv_heads) + ", ...)");
  }

  /// Checks that tp * cp divides the head count of a Mamba or linear-attention layer, because
  /// tensor and context parallelism both shard these heads. Mamba's number of head groups
  /// (mamba_num_groups) may be less than tp * cp. As in Megatron-Core, context-parallel ranks then
  /// replicate the groups.
  void check_recurrent_heads(const Model& layer, Mixer mixer) {
    const bool mamba = mixer == Mixer::kMamba2;
    const char* const name = mamba ? "mamba_num_heads" : "linear_num_key_heads";
    const std::int64_t heads = mamba ? layer.mamba.heads : layer.delta_rule.key_heads;
    const std::int64_t groups = mamba ? layer.mamba.groups : heads, ranks = plan_.tp * plan_.cp;
    if (groups % plan_.tp != 0) return check_tp_divides(mamba ? "mamba_num_groups" : name, groups);
    const std::string product =
        "= " + text(plan_.cp) + " times tp = " + text(plan_.tp) + " must divide ";
    if (heads % ranks != 0)
      add("plan.cp", product + name + " = " + text(heads) +
                         ", since both shard these heads; lower one of them");
    else if (groups % ranks != 0 && ranks % groups != 0)
      add("plan.cp", product + "mamba_num_groups = " + text(groups) +
                         " or be a multiple of it; change one of them");
  }

  /// Checks the distillation teacher against the plan, because the teacher uses the same
  /// parallelism degrees as the student.
  void check_teacher() {
    add_all(stepcast::check_teacher(model_, plan_, training_));
    if (!training_.teacher || !training_.teacher->runs()) return;
    const Model& model = training_.teacher->model;
    const Training alone{.seq_len = training_.seq_len};
    const std::vector<LayerType> layers = layer_types(model);
    PlanCheck teacher(model, layers, plan_, alone, topology_, num_gpus_, traits_);
    teacher.check_model();
    if (plan_.cp > 1) teacher.check_context_exchange();
    teacher.check_attention_chunks();
    teacher.check_positions();
    const Plan within_layers{.tp = plan_.tp,
                             .cp = plan_.cp,
                             .cp_exchange = plan_.cp_exchange,
                             .cp_heads = plan_.cp_heads};
    teacher.add_all(check_compatibility(model, layers, within_layers, alone, traits_));
    for (Problem& problem : teacher.problems_) {
      if (problem.path.starts_with("model.")) problem.path.insert(0, "teacher.");
      problem.message += "; this applies to the teacher model";
    }
    add_all(std::move(teacher.problems_));
  }

  void check_sparse_products() {
    if (!training_.smaller_weights || !training_.smaller_weights->sparse) return;
    for (const NodeGroup& group : topology_.groups_for(num_gpus_))
      if (!group.device.capabilities().sparse_gemms)
        return add("training.sparsity",
                   "= \"2:4\" gives no speedup on " + group.device.name +
                       ", which has no sparse GEMMs; remove it, or use an A100 or later");
  }

  void check_sequence_parallel() {
    if (counts_samples(model_)) return;
    // Sequence parallelism splits each sequence over the tp ranks. It is accepted with tp = 1,
    // where it has no effect, as in Megatron-LM.
    if (plan_.sequence_parallel && training_.seq_len % (plan_.tp * plan_.cp) != 0 && plan_.cp > 1)
      add("plan.tp", "* cp = " + text(plan_.tp * plan_.cp) +
                         " must divide seq_len = " + text(training_.seq_len) +
                         " with sequence_parallel; or turn sequence_parallel off");
    else if (plan_.sequence_parallel && training_.seq_len % plan_.tp != 0)
      add("plan.tp", "= " + text(plan_.tp) + " must divide seq_len = " + text(training_.seq_len) +
                         " with sequence_parallel (" + divisors_text(training_.seq_len, plan_.tp) +
                         "); or turn sequence_parallel off");
  }

  /// Checks context parallelism. The sequence length must be a multiple of 2 * cp, because each
  /// rank gets two chunks of every sequence to balance the work of causal attention.
  void check_context_parallel() {
    if (plan_.cp == 1) return;
    const std::string cp = "= " + text(plan_.cp);
    const auto sharded = std::ranges::find(layers_, true, &LayerType::splits_context);
    const std::int64_t tokens =
        sharded == layers_.end() ? training_.seq_len : sharded->tokens.of(training_.seq_len);
    const char* const length = tokens == training_.seq_len && !counts_samples(model_)
                                   ? "a seq_len"
                                   : "a number of tokens per sample";
    if (composition_of(model_).parts.back().splits_context && tokens % (2 * plan_.cp) != 0)
      add("plan.cp", cp + " needs " + length + " that 2 * cp = " + text(2 * plan_.cp) +
                         " divides, not " + text(tokens) + "; change one of them");
    check_context_exchange();
  }

  /// Checks that the chunk size of chunked attention divides the sequence length. Tokens attend
  /// only within their chunk, so each chunk is computed as a separate sequence.
  void check_attention_chunks() {
    for (const LayerType& layer : layers_)
      if (const std::int64_t tokens = layer.tokens.of(training_.seq_len), chunk = layer.kind.chunk;
          chunk > 0 && chunk < tokens && tokens % chunk != 0 &&
          (layer.splits_context || !embeds_images(model_)))
        return add("training.seq_len",
                   "= " + text(tokens) +
                       " must be a multiple of the model's attention_chunk_size = " + text(chunk) +
                       ", or at most that");
  }

  void check_tensor_overlap() {
    if (!plan_.tp_overlap || *plan_.tp_overlap == TensorOverlap::kNone) return;
    const std::string value = "= \"" + std::string(name_of(*plan_.tp_overlap)) + "\" ";
    if (plan_.tp == 1)
      return add("plan.tp_overlap", value + "requires tensor parallelism, but tp = 1; remove it");
    if (*plan_.tp_overlap == TensorOverlap::kBulk) return;
    if (!plan_.sequence_parallel)
      return add("plan.tp_overlap",
                 value + "needs sequence_parallel; turn that on, or use \"bulk\"");
    const std::int64_t tokens = plan_.micro_batch_size * training_.seq_len / plan_.cp;
    if (tokens % (4 * plan_.tp) != 0)
      add("plan.tp_overlap",
          value + "splits GEMMs into four chunks and needs a multiple of 4 * tp = " +
              text(4 * plan_.tp) + " tokens on a rank, not " + text(tokens) + "; use \"bulk\"");
  }

  void check_context_exchange() {
    if (plan_.cp_exchange == ContextExchange::kUlysses)
      return check_shares_heads("plan.cp", plan_.cp, "cp_exchange \"two_level\" or \"ring\"");
    if (plan_.cp_exchange != ContextExchange::kTwoLevel) return;
    const std::int64_t heads = plan_.cp_heads;
    if (heads < 2 || heads >= plan_.cp || plan_.cp % heads != 0)
      return add("plan.cp_heads", "= " + text(heads) + " must divide cp = " + text(plan_.cp) +
                                      " and be neither 1 nor cp; use cp_exchange \"ring\" or "
                                      "\"ulysses\" instead of those two values");
    check_shares_heads("plan.cp_heads", heads, "a smaller cp_heads, or cp_exchange \"ring\"");
  }

  /// Checks that the attention heads can be divided among `ranks` ranks. Query heads must divide
  /// evenly, whereas KV heads may also be replicated.
  void check_shares_heads(const char* field, std::int64_t ranks, const std::string& way_out) {
    for (const LayerType& type : layers_) {
      if (!type.splits_context || type.kind.used_mixer() != Mixer::kAttention) continue;
      const Model& layer = type.model;
      const std::int64_t queries = layer.num_heads / plan_.tp;
      const std::int64_t keys = std::max<std::int64_t>(1, layer.num_kv_heads / plan_.tp);
      if (queries % ranks == 0 && (keys % ranks == 0 || ranks % keys == 0)) continue;
      const bool few_keys = queries % ranks == 0;
      return add(field, "= " + text(ranks) + " ranks shard the heads and must " +
                            (few_keys ? "divide or be a multiple of the " : "divide the ") +
                            text(few_keys ? keys : queries) +
                            (few_keys ? " key-value heads" : " heads") +
                            " per tensor-parallel rank (" +
                            (few_keys ? "num_kv_heads = " + text(layer.num_kv_heads)
                                      : "num_heads = " + text(layer.num_heads)) +
                            ", tp = " + text(plan_.tp) + "); use " + way_out);
    }
  }

  std::int64_t sequences_at_once() const { return plan_.dp * plan_.micro_batch_size; }
  std::int64_t num_microbatches() const { return microbatches(plan_, training_); }

  void check_batch() {
    if (!batch_divides(plan_, training_))
      add("training.global_batch_size",
          "= " + text(training_.global_batch_size) +
              " must be a multiple of dp * micro_batch_size = " + text(plan_.dp) + " * " +
              text(plan_.micro_batch_size) + " = " + text(sequences_at_once()) + "; use " +
              text((num_microbatches() + 1) * sequences_at_once()) + ", or change one of them");
    else if (num_microbatches() > kMaxMicrobatches)
      add("training.global_batch_size",
          "= " + text(training_.global_batch_size) + " gives " +
              microbatches_text(plan_, training_) + " microbatches, and at most " +
              text(kMaxMicrobatches) + " can be simulated; use a larger dp or micro_batch_size");
    else if (num_microbatches() * model_.num_layers > kMaxLayerPasses)
      add("training.global_batch_size",
          "= " + text(training_.global_batch_size) + " gives " +
              microbatches_text(plan_, training_) + " microbatches; times num_layers = " +
              text(model_.num_layers) + " that is more than the " + text(kMaxLayerPasses) +
              " that can be simulated; use a larger dp or micro_batch_size");
  }

  void check_positions() {
    if (model_.position_embedding == PositionEmbedding::kLearned && model_.max_positions > 0 &&
        training_.seq_len > model_.max_positions)
      add("training.seq_len", "= " + text(training_.seq_len) +
                                  " must be at most the model's max_positions = " +
                                  text(model_.max_positions) + ", the rows of its position table");
  }

  void check_precision() {
    for (const NodeGroup& group : topology_.groups_for(num_gpus_))
      if (!supports(group, training_.precision, training_.formats.recipe))
        return add(
            "training.precision",
            "= \"" + std::string(precision_name(training_.precision, training_.formats.recipe)) +
                "\" is not supported by " + group.device.name + "; use " + supported_precisions());
  }
  std::string supported_precisions() const {
    std::string names;
    for (const std::string_view name : {"bf16", "fp16", "tf32", "fp32", "fp8", "mxfp8", "nvfp4"}) {
      const Precision& row = *std::ranges::find(precisions(), name, &Precision::name);
      if (has_precision(topology_, num_gpus_,
                        {.precision = row.dtype, .formats = {.recipe = row.recipe}}))
        names += (names.empty() ? "" : " or ") + std::string(name);
    }
    return names.empty() ? "another device" : names;
  }

  /// Checks that no tensor has more than 2^56 elements, so that sizes in bytes cannot overflow.
  void check_sizes() {
    const double most = 0x1p56;
    const double tokens =
        static_cast<double>(plan_.micro_batch_size) * static_cast<double>(training_.seq_len);
    std::int64_t heads = 0, widest = model_.vocab_size;
    for (const LayerType& type : layers_) {
      const Model& layer = type.model;
      heads = std::max(heads, layer.num_heads);
      widest = std::max({widest, 3 * layer.num_heads * layer.head_dim, 2 * layer.ffn_hidden_size});
      const DeltaRule& rule = layer.delta_rule;
      const Mamba2& mamba = layer.mamba;
      // Include the states of recurrent layers, whose chunked scan stores the states of all chunks
      // at once.
      widest = std::max({widest, 6 * rule.value_heads * rule.key_head_dim * rule.value_head_dim,
                         5 * mamba.heads * mamba.head_dim * mamba.state_dim,
                         layer.indexer.heads * layer.indexer.head_dim,
                         layer.experts.count * layer.experts.latent_size});
      if (layer.experts.are_used())  // In the worst case, every expert has a buffer for all tokens.
        widest =
            std::max(widest, layer.experts.count *
                                 std::max(layer.hidden_size, 2 * layer.experts.ffn_hidden_size));
    }
    const double scores = static_cast<double>(heads) * static_cast<double>(training_.seq_len);
    if (tokens * std::max(static_cast<double>(widest), scores) > most)
      add("plan.micro_batch_size", "= " + text(plan_.micro_batch_size) +
                                       " sequences of seq_len = " + text(training_.seq_len) +
                                       " make tensors larger than 2^56 elements; use fewer");
    const double vocabulary =
        static_cast<double>(traits_.vocab_divisor) * static_cast<double>(plan_.tp);
    if (vocabulary * static_cast<double>(model_.hidden_size) > most)
      add("plan.tp", "= " + text(plan_.tp) +
                         " pads the vocabulary to a multiple of vocab_divisor = " +
                         text(traits_.vocab_divisor) +
                         " times tp, beyond 2^56 parameters; use a smaller divisor");
  }

  void check_compression() {
    if (!plan_.gradient_compression.is_used()) return;
    const std::string method = "= \"" + plan_.gradient_compression.method + "\" ";
    const char* const path = "plan.gradient_compression.method";
    if (plan_.replicas_of_site() * plan_.cp == 1)
      add(path,
          method + "requires more than one data-parallel replica; remove it, or add replicas");
  }

  void check_sharding() {
    if (plan_.zero_stage < 0 || plan_.zero_stage > 3)
      add("plan.zero_stage", "= " + text(plan_.zero_stage) +
                                 " must be 0 (nothing sharded over dp), 1 (optimizer state), 2 "
                                 "(gradients, too) or 3 (parameters, too)");
    add_all(check_replicas(plan_, topology_, num_gpus_));
  }

  const Model& model_;
  const Plan& plan_;
  const Training& training_;
  const Topology& topology_;
  std::int64_t num_gpus_;
  const Traits& traits_;
  std::span<const LayerType> layers_;
  std::vector<Problem> problems_;
};

}  // namespace

std::vector<Problem> check_plan(const Model& model, const Plan& plan, const Training& training,
                                const Topology& topology, std::int64_t num_gpus,
                                const Traits& traits) {
  return check_plan(model, layer_types(model), plan, training, topology, num_gpus, traits);
}

std::vector<Problem> check_plan(const Model& model, std::span<const LayerType> layers,
                                const Plan& plan, const Training& training,
                                const Topology& topology, std::int64_t num_gpus,
                                const Traits& traits) {
  return PlanCheck(model, layers, plan, training, topology, num_gpus, traits).run();
}

bool has_precision(const Topology& topology, std::int64_t num_gpus, const Training& training) {
  return std::ranges::all_of(topology.groups_for(num_gpus), [&](const NodeGroup& group) {
    return supports(group, training.precision, training.formats.recipe);
  });
}

}  // namespace stepcast
