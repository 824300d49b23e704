#include "sim/ledger/step_scenario.h"

#include <algorithm>
#include <numeric>

#include "sim/base/quantity_text.h"
#include "sim/base/words.h"
#include "sim/ledger/step_cells.h"
#include "sim/ledger/step_notes.h"
#include "sim/plan/feasibility.h"
#include "sim/plan/stage_plan.h"
#include "sim/scenario/recompute_to_fit.h"
#include "sim/scenario/stack_changes.h"

namespace stepcast {
namespace {

constexpr std::int64_t kAssumedVocabulary = 50304;
/// Relative standard deviation that a prediction gains for each year between the software that ran
/// and the software of the stack. Published steps of one plan move by 6 % from one release of a
/// framework to the next.
constexpr double kSigmaOfAYear = 0.03;

/// Software from this year on scales fp8 by the maxima of the tensors themselves (Megatron Bridge's
/// recipes), older software by past ones.
constexpr std::int64_t kYearOfCurrentScales = 2026;

/// From this year on Megatron-LM scales products, by Transformer Engine.
constexpr std::int64_t kYearOfScaledProducts = 2024;

/// Fills one Scenario from one row, noting each rule that it had to use.
class Expression {
 public:
  Expression(const StepRow& row, const Cluster& cluster, const Stack& framework, const Model* model,
             const Model* like)
      : row_(row) {
    Stack stack = as_noted(framework, row.notes, out_.assumptions);
    Scenario& s = out_.scenario;
    s.name = row.id;
    s.num_gpus = row.num_gpus;
    s.topology = cluster.topology;
    s.device_profile = cluster.device_profile;
    s.network_profile = cluster.network_profile;
    s.traits = stack.traits;
    s.stack = std::move(stack.profile);
    s.software = std::move(stack.software);
    s.published.step_time = Seconds(row.step_time_s.value_or(0));
    s.published.source = row.source;
    if (model)
      s.model = *model;
    else if (like)
      set_model_like(*like);
    else
      set_model();
    set_training();
    set_plan();
  }
  ExpressedRow result() && { return std::move(out_); }

 private:
  template <typename T>
  T otherwise(const std::optional<T>& published, T rule, const std::string& what) {
    if (!published) out_.assumptions.push_back(what + " (not published)");
    return published.value_or(rule);
  }

  void set_model_like(const Model& like) {
    Model& m = out_.scenario.model;
    m = like;
    m.name = row_.model;
    m.num_layers = *row_.num_layers;
    m.experts.dense_layers = noted_dense_layers(row_.notes)
                                 .value_or(row_.dense_layers.value_or(like.experts.dense_layers));
    if (row_.notes.find("w/o MTP") != std::string::npos) m.more_predictions = 0;
    out_.assumptions.push_back("what no column says as in " + like.name);
  }

  void set_model() {
    Model& m = out_.scenario.model;
    m.name = row_.model;
    m.num_layers = *row_.num_layers;
    m.hidden_size = *row_.hidden_size;
    m.num_heads = *row_.num_heads;
    m.num_kv_heads = number_of<std::int64_t>(row_.num_kv_heads).value_or(m.num_heads);
    m.head_dim = noted_head_dim(row_.notes).value_or(m.hidden_size / m.num_heads);
    m.ffn_hidden_size = otherwise(row_.ffn_hidden_size, 4 * m.hidden_size, "ffn_hidden_size 4 h");
    m.vocab_size = otherwise(row_.vocab_size, kAssumedVocabulary,
                             "vocab_size " + std::to_string(kAssumedVocabulary));
    m.tied_embeddings = otherwise(row_.tied_embeddings, !row_.gated_mlp,
                                  row_.gated_mlp ? "untied embeddings" : "tied embeddings");
    if (row_.gated_mlp)
      make_llama_like(m);
    else
      make_gpt_like(m);
    if (row_.num_experts.value_or(0) > 0)
      m.experts = {.count = *row_.num_experts,
                   .per_token = *row_.experts_per_token,
                   .ffn_hidden_size = *row_.moe_ffn_hidden_size,
                   .dense_layers = row_.dense_layers.value_or(0)};
  }

  /// The vendor's recipes: gradients in 16 bits, weights in 8, all communication overlapped.
  bool is_tuned() const {
    const Traits& traits = out_.scenario.traits;
    return traits.tensor_overlap && traits.p2p_overlap && !traits.fp32_gradients;
  }

  static void make_llama_like(Model& m) {
    m.gated_mlp = true;
    m.activation = Activation::kSwiglu;
    m.norm = Norm::kRmsNorm;
    m.position_embedding = PositionEmbedding::kRotary;
    m.linear_bias = m.qkv_bias = m.norm_bias = false;
  }

  void make_gpt_like(Model& m) const {
    const bool bloom = m.name.starts_with("BLOOM");
    m.position_embedding = bloom ? PositionEmbedding::kAlibi : PositionEmbedding::kLearned;
    m.embedding_norm = bloom;
    m.max_positions = bloom ? 0 : *row_.seq_len;
  }

  void set_training() {
    Training& t = out_.scenario.training;
    t.seq_len = *row_.seq_len;
    t.global_batch_size = *row_.global_batch_size;
    const Precision& precision = *precision_of(row_.precision);
    const Scenario& s = out_.scenario;
    t.precision = precision.dtype;
    t.formats.recipe = precision.recipe;
    t.formats.transposed_copies = needs_transposed_copies(s.topology.device.generation);
    if (is_tuned() && precision.dtype == Dtype::kFp8) {
      t.formats.low_precision_gather = true;
      out_.assumptions.emplace_back("low_precision_gather (not published)");
    }
    if (precision.name != "fp8") return;
    if (s.software.year >= kYearOfCurrentScales) t.formats.recipe = ScaleRecipe::kCurrent;
    out_.assumptions.push_back("fp8_recipe " + std::string(format_of(t.formats.recipe).name) +
                               " (not published)");
  }

  void set_plan() {
    Plan& p = out_.scenario.plan;
    p.tp = *row_.tp;
    p.pp = *row_.pp;
    p.cp = row_.cp.value_or(1);
    if (p.cp > 1) p.cp_exchange = noted_context_exchange(row_.notes);
    p.dp = otherwise(row_.dp, std::max<std::int64_t>(row_.num_gpus / (p.tp * p.cp * p.pp), 1),
                     "dp = n_gpus / (tp cp pp)");
    p.experts.ranks = row_.ep.value_or(1);
    if (p.experts.ranks > 1) take_even_nodes();
    if (p.experts.ranks > 1 && is_one_of(row_.framework, {"megatron-bridge", "nemo-automodel"})) {
      p.experts.dispatcher = ExpertPlan::Dispatcher::kByNode;
      take_node_of_experts(out_.scenario);
      out_.assumptions.push_back("tokens dispatched by node (not published)");
    }
    if (out_.scenario.model.experts.are_used() && notes_dropped_tokens(row_.notes)) drop_tokens();
    // Ranks that share a layer with experts route tokens of their own; and user buffers, which run
    // tensor-parallel collectives beside products, are for split sequences.
    const bool splits = p.tp > 1 && (out_.scenario.model.experts.are_used() || is_tuned());
    p.sequence_parallel = row_.sequence_parallel.value_or(splits);
    if (splits && !row_.sequence_parallel)
      out_.assumptions.emplace_back("sequence_parallel (not published)");
    p.zero_stage = zero_stage_of(row_.sharding).value_or(0);
    if (p.zero_stage > 1 && p.pp > 1) {
      // Gradients are summed whole over the microbatches, and shared out once (Megatron-LM). Nor
      // does FSDP give weights back between the passes of a pipeline (torchtitan).
      out_.assumptions.push_back("weights and gradients exchanged once a step (" + row_.sharding +
                                 " under a pipeline)");
      p.zero_stage = 1;
    }
    if (p.zero_stage > 0 && row_.shard_group.value_or(p.dp * p.cp) != p.dp * p.cp)
      p.replicas.shard_group = *row_.shard_group;
    // Weights are shared out by FSDP, which leaves its root unit gathered until the backward pass.
    if (p.zero_stage == 3 && p.pp == 1) p.replicas.reshard_root = false;
    const std::int64_t micro_batch = assumed_micro_batch_size();
    p.micro_batch_size = otherwise(row_.micro_batch_size, micro_batch,
                                   "micro_batch_size " + std::to_string(micro_batch));
    // The pipeline passes its sequences on one by one.
    if (p.pp > 1 && row_.notes.find("local batch per DP rank") != std::string::npos)
      p.micro_batch_size = 1;
    set_stage_balance();
    set_schedule();
    set_recompute();
    set_gradient_buckets();
  }

  /// Experts that drop tokens have shapes that are known before the step, so that tuned recipes
  /// launch their layers as CUDA graphs.
  void drop_tokens() {
    out_.scenario.plan.experts.capacity_factor = 1;
    out_.assumptions.emplace_back("capacity_factor 1 (notes)");
    if (!is_tuned()) return;
    out_.scenario.traits.layer_graphs = true;
    out_.assumptions.emplace_back("layers as CUDA graphs (not published)");
  }

  /// Schedulers give such jobs as many GPUs of every node: 64 of the 72 that NVLink joins.
  void take_even_nodes() {
    std::int64_t& gpus = out_.scenario.topology.node.gpus;
    if (row_.num_gpus <= gpus || row_.num_gpus % gpus == 0) return;
    std::int64_t even = gpus;
    while (row_.num_gpus % even != 0) --even;
    out_.assumptions.push_back(std::to_string(even) + " GPUs of each node (not published)");
    gpus = even;
  }

  /// Megatron-LM's own scripts of the SC21 table (examples/sc21/run_table_1.sh) go down from 16
  /// sequences with the width of the model; other sources that are silent train one at a time.
  std::int64_t assumed_micro_batch_size() const {
    if (row_.framework != "megatron-lm-2021") return 1;
    const std::int64_t hidden = out_.scenario.model.hidden_size;
    const std::int64_t per_replica =
        std::max<std::int64_t>(*row_.global_batch_size / out_.scenario.plan.dp, 1);
    const std::int64_t scripted = hidden <= 4096    ? 16
                                  : hidden <= 6144  ? 8
                                  : hidden <= 8192  ? 4
                                  : hidden <= 12288 ? 2
                                                    : 1;
    return std::gcd(scripted, per_replica);
  }

  void set_stage_balance() {
    Scenario& s = out_.scenario;
    const StageBalance balance = s.traits.stage_balance;
    if (balance == StageBalance::kByComputeCost || s.plan.pp < 2) return;
    const std::int64_t parts = s.plan.pp * row_.vp.value_or(1);
    if (s.model.num_layers % parts == 0) return;
    if ((s.model.num_layers + 2) % parts != 0) {
      // Software that takes microbatches in groups also takes any layout of stages.
      if (!s.traits.interleaves_groups) return;
      s.traits.stage_balance = StageBalance::kBalanced;
      return out_.assumptions.push_back("layers as evenly as goes (not published)");
    }
    s.traits.stage_balance = StageBalance::kEndsMinusOne;
    out_.assumptions.push_back("first and last stage hold one layer less");
  }

  void set_schedule() {
    Plan& p = out_.scenario.plan;
    if (p.pp < 2) return;
    if (row_.schedule == "unknown") out_.assumptions.push_back("1F1B (schedule not published)");
    p.virtual_stages = row_.vp.value_or(1);
    if (is_interleaved(row_.schedule) && !row_.vp) {
      p.virtual_stages = assumed_virtual_stages();
      out_.assumptions.push_back("vp " + std::to_string(p.virtual_stages) + " (not published)");
    }
    if (const PublishedSchedule* const row = find_published(row_.schedule)) {
      p.schedule = row->plan;
      if (row->post_validation) {
        StagePlan stages;
        stages.post_validation = true;
        p.stages = std::make_shared<const StagePlan>(std::move(stages));
      }
    }
    if (p.virtual_stages > 1 && p.schedule == "one_f_one_b") p.schedule = "interleaved";
  }

  /// Where weights are shared out, a GPU holds the activations of the whole model, and such
  /// software runs as much again as it has to.
  bool recomputes_to_fit() const {
    const Scenario& s = out_.scenario;
    return s.plan.zero_stage == 3 && s.stack.partial_recompute;
  }

  std::int64_t assumed_virtual_stages() const {
    const Scenario& s = out_.scenario;
    const bool ends_minus_one = s.traits.stage_balance == StageBalance::kEndsMinusOne;
    const std::int64_t layers = s.model.num_layers + (ends_minus_one ? 2 : 0);
    const std::int64_t microbatches =
        s.training.global_batch_size / (s.plan.dp * s.plan.micro_batch_size);
    if (layers % s.plan.pp != 0 || microbatches % s.plan.pp != 0) return 1;
    for (const std::int64_t chunks : {4, 3, 2})
      if (layers / s.plan.pp % chunks == 0) return chunks;
    return 1;
  }

  void set_recompute() {
    Scenario& s = out_.scenario;
    const RecomputeChoice choice = recompute_of(row_.recompute).value_or(RecomputeChoice{});
    s.plan.recompute = choice.recompute;
    s.plan.recompute_detail = choice.detail;
    s.plan.says_recompute = !is_one_of(row_.recompute, {"", "unknown"});
    if (s.plan.says_recompute) return;
    s.plan.recompute = !s.traits.flash_attention ? Recompute::kSelective
                       : recomputes_to_fit()     ? Recompute::kToFit
                                                 : Recompute::kNone;
    out_.assumptions.push_back("recompute " + std::string(name_of(s.plan.recompute)) +
                               " (not published)");
  }

  /// "ddp bucket 25 MB": PyTorch's DistributedDataParallel, which reduces while backward goes on.
  /// It counts its buckets in the weights' type, whatever travels.
  void set_gradient_buckets() {
    static constexpr std::string_view kMention = "ddp bucket ";
    const std::size_t at = row_.notes.find(kMention);
    if (at == std::string::npos) return;
    const std::string text = row_.notes.substr(at + kMention.size());
    std::string why;
    const auto size = parse_quantity<Bytes>(text.substr(0, text.find_first_of(",;")), why);
    if (!size) return;
    Scenario& s = out_.scenario;
    const bool doubled = s.traits.fp32_grad_reduce && size_of(s.training.precision) == 2;
    s.plan.overlap_grad_reduce = true;
    s.plan.bucket_size = *size * (doubled ? 2 : 1);
  }

  const StepRow& row_;
  ExpressedRow out_;
};

std::string first_objection_of_plan(const Scenario& s) {
  const std::vector<Problem> problems =
      check_plan(s.model, s.plan, s.training, s.topology, s.num_gpus, s.traits);
  return problems.empty() ? "" : problems.front().path + " " + problems.front().message;
}

}  // namespace

std::variant<ExpressedRow, SkipReason> express(const StepRow& row, RowLibrary& library,
                                               const std::string& stack_name) {
  const Model* model = row.num_layers ? nullptr : library.model(row.model);
  const Model* like = row.num_layers ? library.mixture_like(row) : nullptr;
  if (const std::string text = objections_to(row, model != nullptr, like != nullptr); !text.empty())
    return SkipReason{text};
  const Cluster* cluster = library.cluster(row.cluster);
  if (!cluster)
    return SkipReason{"no topology file for cluster \"" + row.cluster +
                      "\" (a shipped name, or a path beside the table)"};
  if (!cluster->topology.has_one_device())
    return SkipReason{"cluster \"" + row.cluster +
                      "\" has nodes of several devices, and tables of "
                      "step times are predicted with one"};
  const std::string name = stack_name.empty() ? library.stack_name(row) : stack_name;
  const std::string& generation = cluster->topology.device.generation;
  const Stack* known = library.stack(name, generation);
  std::int64_t years = 0;
  std::string other_year = known ? "" : library.nearest_year(name, years);
  // A name without a year may be of software that is older than such products.
  const Precision& precision = *precision_of(row.precision);
  if (known && size_of(precision.dtype) == 1 && known->software.year > 0 &&
      known->software.year < kYearOfScaledProducts) {
    const std::string later = name + "-" + std::to_string(kYearOfScaledProducts);
    if (const Stack* const stack = library.stack(later, generation)) {
      known = stack;
      other_year = later;
    }
  }
  if (!other_year.empty()) known = library.stack(other_year, generation);
  if (!known) return SkipReason{"no stack profile for framework \"" + name + "\""};
  if (row.sharding == "zero3" && !known->profile.fitted_plans.empty())
    return SkipReason{
        "stack \"" + known->profile.name +
        "\" was fitted to runs that keep weights whole: what sharing them out (zero3) "
        "costs there is not known"};
  Stack stack = *known;
  if (years > 0)
    note_change(stack, "software of another year", kSigmaOfAYear * static_cast<double>(years));
  ExpressedRow expressed = Expression(row, *cluster, stack, model, like).result();
  if (!other_year.empty())
    expressed.assumptions.push_back("stack " + other_year +
                                    " (its year, or the precision, asks for another)");
  if (const std::string text = first_objection_of_plan(expressed.scenario); !text.empty())
    return SkipReason{text};
  expressed.scenario.plan =
      with_least_recompute(expressed.scenario, std::move(expressed.scenario.plan));
  return expressed;
}

}  // namespace stepcast
