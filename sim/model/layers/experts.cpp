// A mixture-of-experts (MoE) layer: a router sends each token to a few of many MLPs, and the output
// is the weighted sum of their results [Shazeer et al. 2017; Fedus et al. 2021].
//
// Tokens are permuted into rows that are grouped by expert. Each expert gets `capacity` rows from
// every sending rank, so all shapes are static. Expert-parallel ranks dispatch the rows to the
// ranks that hold their experts, and receive the results. Expert-tensor-parallel ranks all-gather
// the rows and reduce their partial results:
//
//   router, routing     selects each token's experts and weights
//   permute             (tokens, H) -> (experts, capacity, H)
//   dispatch, gather    -> (senders, local experts, capacity, H)
//   order               -> (local experts, senders, capacity, H)
//   up, activation, down
//   the inverse of order, gather, dispatch and permute
//
// Other dispatchers send tokens and permute them on the receiving rank. They send either all tokens
// to all ranks, or one copy of a token to each node and each rank that holds one of its experts
// [DeepSeek-AI 2024 (DeepSeek-V3), section 3.2.2].
#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/model/layers/expert_routing.h"
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

using When = SlotExchange::When;

/// Returns the layout of `count` consecutive dense matrices.
Layout stacked(std::int64_t count, std::int64_t rows, std::int64_t columns) {
  Layout layout = Layout::dense(rows, columns);
  layout.outer = {.count = count, .stride = rows * columns};
  return layout;
}

/// The memory traffic of unfused elementwise operators, as a multiple of the traffic of copying
/// their 16-bit output (4 bytes per element).
struct UnfusedCopies {
  std::int64_t forward, backward;
};
/// The memory traffic of adding the bias of the experts' down-projection. Megatron-Core multiplies
/// the bias by the fp32 routing weights, adds it in fp32, concatenates the experts' outputs and
/// casts the result. This moves 28 bytes per element in the forward pass, and 40 in the backward
/// pass.
constexpr UnfusedCopies kExpertBiasCopies{.forward = 7, .backward = 10};
/// The memory traffic of GPT-OSS's clamping, which the simulator assumes for all gated experts with
/// biases. The gate and the value are clamped and concatenated again before the activation. This
/// moves 16 bytes per element in the forward pass, and 32 in the backward pass, which also
/// processes the clamps' masks.
constexpr UnfusedCopies kClampCopies{.forward = 4, .backward = 8};

class ExpertLayer {
 public:
  ExpertLayer(GraphBuilder& graph, TensorId input)
      : graph_(graph),
        experts_(graph.model().experts),
        place_(graph.shape().experts),
        input_(input),
        tokens_(graph.shape().local_tokens()),
        hidden_(graph.model().hidden_size),
        width_(experts_.row_width(hidden_)),
        token_ranks_(replicates_tokens() || place_.gathers_tokens ? place_.tensor_ranks : 1),
        row_ranks_(place_.tensor_ranks / token_ranks_),
        capacity_(rows_per_expert(experts_, place_, token_ranks_ * tokens_)),
        held_(experts_.count / place_.ranks),
        senders_(place_.ranks * row_ranks_) {}

  TensorId add() {
    route();
    const TensorId latent = project_latent(input_, true);
    const TensorId routed =
        project_latent(moves_tokens() ? run_on_tokens(latent) : run_on_rows(latent), false);
    if (experts_.shared_ffn_hidden_size == 0) return routed;
    const std::size_t first = graph_.num_operators();
    const TensorId gate = experts_.shared_gate ? add_shared_gate() : kNoTensor;
    TensorId shared = add_shared_experts();
    graph_.set_roles(graph_.num_operators() - 1, OperatorRole::kSharedDown);
    graph_.set_roles(first, OperatorRole::kSharedUp);
    if (experts_.shared_gate) {
      // The gate also scales the bias, so a separate kernel adds the bias first.
      if (graph_.model().linear_bias) shared = sum("mlp.shared.biased", shared, kNoTensor);
      shared = weigh(shared, gate);
    }
    return sum("mlp.sum", shared, routed);
  }

 private:
  TensorId add_shared_experts() {
    LocalShape shape = graph_.shape();
    if (place_.gathers_shared_input) {
      shape.traits.gathered_inputs_kept = true;
      shape.pipelines_outputs = shape.rings_inputs = false;
    }
    const GraphBuilder::Scope scope(graph_, graph_.model(), shape);
    return add_mlp(graph_, input_, "mlp.shared", experts_.shared_ffn_hidden_size);
  }

  /// For latent MoE, appends the projection from the hidden size to the latent size if `down` is
  /// true, and the reverse projection otherwise. The weight is replicated on every rank, as in
  /// Megatron-Core. Returns `input` unchanged for other models.
  TensorId project_latent(TensorId input, bool down) {
    if (experts_.latent_size == 0) return input;
    return graph_.linear({.name = down ? "mlp.latent.down" : "mlp.latent.up",
                          .input = input,
                          .rows = tokens_,
                          .inputs = down ? hidden_ : width_,
                          .outputs = down ? width_ : hidden_,
                          .bias = graph_.model().linear_bias,
                          .names = down ? "fc1_latent_proj" : "fc2_latent_proj"});
  }

  /// Appends the MoE dispatch, the experts and the combine for the all-to-all dispatcher. It sorts
  /// tokens by expert before sending them, and sends one copy of a token for each of its experts.
  TensorId run_on_rows(TensorId input) {
    using enum CollectiveKind;
    const std::int64_t sent = sent_rows() * width_, received = held_ * received_rows() * width_;
    Travel ways{.ranks = place_.ranks, .kind = kAllToAll, .over = "experts", .arrive = received};
    TensorId rows =
        permute(gather_tokens("mlp.tokens", input, token_ranks_, within_, OperatorRole::kMlp));
    const TensorId first_loaded = graph_.num_tensors();
    rows = exchange("mlp.dispatch", rows, sent, ways, OperatorRole::kDispatch);
    rows = exchange("mlp.gather", rows, received,
                    {.ranks = row_ranks_, .kind = kAllGather, .over = within_});
    rows = reorder("mlp.order", stage("mlp.gather.staged", rows), true);
    rows = stage("mlp.scatter.staged", reorder("mlp.order_back", run_experts(rows), false));
    rows = exchange("mlp.scatter", rows, received * row_ranks_,
                    {.ranks = row_ranks_, .kind = kReduceScatter, .over = within_});
    rows = replicate("mlp.scatter.replicated", rows, received, row_ranks_, within_, false);
    graph_.set_expert_shares(first_loaded);
    ways.arrive = sent;
    rows = exchange("mlp.combine", rows, received, ways, OperatorRole::kCombine);
    rows = replicate("mlp.combine.replicated", rows, sent, graph_.shape().tp, "tensor", true);
    return exchange("mlp.tokens.sum", unpermute(rows), here_ * width_,
                    {.ranks = token_ranks_, .kind = kReduceScatter, .over = within_});
  }

  /// Returns whether each rank that shards an expert dispatches the tokens of all these ranks, as
  /// in torchtitan's ExpertTensorParallel, which is dropless.
  bool replicates_tokens() const {
    return graph_.shape().traits.dtensor && !is_deepspeed_layer() && place_.ranks > 1 &&
           !place_.has_static_shapes() && !moves_tokens();
  }
  bool is_deepspeed_layer() const {
    return graph_.shape().traits.deepspeed_engine && !graph_.shape().traits.megatron_core;
  }

  /// All-gathers `tokens` and their routing over the `ranks` ranks of the group `over`.
  TensorId gather_tokens(const std::string& name, TensorId tokens, std::int64_t ranks,
                         const std::string& over, OperatorRole role) {
    const Travel all{.ranks = ranks, .kind = CollectiveKind::kAllGather, .over = over};
    const std::int64_t own = std::exchange(here_, ranks * here_), chosen = own * experts_.per_token;
    slots_ = exchange(name + ".slots", slots_, chosen, all);
    weights_ = exchange(name + ".weights", weights_, chosen, all);
    return exchange(name, tokens, own * width_, all, role);
  }

  /// DeepSpeed's MOELayer replicates the experts' outputs and the combined rows over
  /// tensor-parallel ranks, at the cost of one more all-gather in each pass. This appends both
  /// all-gathers, and returns a copy of this rank's `rows`. If `saves` is set, the gathered rows
  /// are saved.
  TensorId replicate(const std::string& name, TensorId rows, std::int64_t elements,
                     std::int64_t ranks, const std::string& over, bool saves) {
    if (ranks == 1 || !is_deepspeed_layer()) return rows;
    const TensorId output = graph_.activation(name, elements);
    const TensorId own = graph_.activation(name + ".own", elements);
    const TensorId all = graph_.activation(name + ".all", ranks * elements);
    const TensorId back = graph_.activation(name + ".all_back", ranks * elements);
    Operator op{.name = name, .inputs = {rows}, .outputs = {output}};
    op.inner = {own, back};
    (saves ? op.outputs : op.inner).push_back(all);
    if (saves) op.saved = {all};
    const Layout flat = Layout::dense(1, elements);
    const auto copies = [&](const OperandRef& from, const OperandRef& to) {
      return std::vector{graph_.streaming(KernelKind::kCopy, elements, 0, {from, value(own, flat)}),
                         graph_.streaming(KernelKind::kCopy, elements, 0, {value(own, flat), to})};
    };
    op.forward = copies(value(rows, flat), value(output, flat));
    op.backward = copies(gradient(output, flat), gradient(rows, flat));
    for (const auto& [when, to] : {std::pair{When::kAmidForward, all}, {When::kAmidBackward, back}})
      op.exchanges.push_back({.when = when,
                              .kind = CollectiveKind::kAllGather,
                              .from = {own},
                              .to = {to},
                              .over = over,
                              .begin = 1,
                              .end = 1});
    graph_.add(std::move(op));
    return output;
  }

  /// Appends the MoE dispatch, the experts and the combine for the all-gather and DeepEP
  /// dispatchers. These send unsorted tokens, which the receiving rank sorts by expert. The experts
  /// process as many tokens as with the all-to-all dispatcher.
  TensorId run_on_tokens(TensorId input) {
    if (fuses_dispatch()) return run_on_arrived(input);
    if (!place_.gathers_tokens)
      return send_by_node(
          "mlp.combine", OperatorRole::kCombine,
          run_on_arrived(send_by_node("mlp.dispatch", OperatorRole::kDispatch, input)));
    using enum CollectiveKind;
    // Gathering within an expert's ranks comes last, so that a token enters their node only once.
    TensorId tokens =
        gather_tokens("mlp.dispatch", input, place_.ranks, "experts", OperatorRole::kDispatch);
    tokens = gather_tokens("mlp.tokens", tokens, token_ranks_, within_, OperatorRole::kMlp);
    tokens = exchange("mlp.tokens.sum", run_on_arrived(tokens), here_ * width_,
                      {.ranks = token_ranks_, .kind = kReduceScatter, .over = within_});
    return exchange("mlp.combine", tokens, place_.ranks * tokens_ * width_,
                    {.ranks = place_.ranks, .kind = kReduceScatter, .over = "experts"},
                    OperatorRole::kCombine);
  }

  TensorId run_on_arrived(TensorId tokens) {
    const TensorId first_loaded = graph_.num_tensors();
    const TensorId rows = run_experts(permute(tokens));
    graph_.set_expert_shares(first_loaded);
    return unpermute(rows);
  }

  std::int64_t sent_rows() const { return experts_.count * capacity_; }
  /// Returns the number of tokens that each local expert receives from its expert-parallel group.
  std::int64_t received_rows() const {
    return static_cast<std::int64_t>(
        std::ceil(static_cast<double>(place_.ranks * capacity_) * place_.load));
  }
  /// Returns the number of tokens that each local expert processes, including those all-gathered
  /// from the other expert-tensor-parallel ranks.
  std::int64_t expert_rows() const { return row_ranks_ * received_rows(); }
  /// Returns the number of rows in the output of this rank's permute operator. The operator
  /// normally permutes the rank's own tokens before dispatch. If the dispatcher sends unpermuted
  /// tokens, it permutes the received tokens instead.
  std::int64_t made_rows() const { return moves_tokens() ? held_ * received_rows() : sent_rows(); }
  bool moves_tokens() const {
    return place_.ranks > 1 && (place_.gathers_tokens || place_.near > 0 || fuses_dispatch());
  }
  bool fuses_dispatch() const {
    return kernel_ == ExpertKernel::kFusedDispatch && place_.ranks > 1 &&
           place_.tensor_ranks == 1 && !place_.gathers_tokens;
  }
  bool fuses_activation() const {
    return kernel_ >=
           (graph_.shape().scales_products() ? ExpertKernel::kFusedMlp : ExpertKernel::kSonic);
  }
  bool fuses_gather() const {
    return kernel_ >= ExpertKernel::kSonic && (moves_tokens() || senders_ == 1);
  }

  /// Replaces all kernels but GEMMs with placeholders that write the same tensors. A GEMM does
  /// their work while it loads or stores its tiles.
  void fuse_into_gemm(std::vector<KernelCall>& calls) const {
    for (KernelCall& call : calls) {
      if (info(call.kernel.kind).family == KernelFamily::kGemm) continue;
      std::vector<OperandRef> written;
      for (std::size_t i = 0; i < call.operands.size(); ++i)
        if (signature_of(call.kernel.kind).slot(i).access != Access::kRead &&
            call.operands[i].source != OperandRef::Source::kNothing)
          written.insert(written.end(), {absent(), call.operands[i]});
      call = graph_.streaming(KernelKind::kCopy, 1, 0, std::move(written));
      call.chained = true;
    }
  }

  /// Lets the GEMMs of `op` read their rows from other ranks or write them there, in 16 bits. Each
  /// pass then takes the longer of its transfer and its GEMM.
  void send_during_gemms(Operator& op) {
    const Layout all = Layout::dense(made_rows(), width_);
    const TensorId sent = graph_.activation(op.name + ".sent", all.elements());
    const TensorId received = graph_.activation(op.name + ".received", all.elements());
    op.inner.insert(op.inner.end(), {sent, received});
    for (const auto& [when, calls] :
         {std::pair{When::kAmidForward, &op.forward}, {When::kAmidBackward, &op.backward}}) {
      calls->insert(calls->begin(),
                    graph_.streaming(KernelKind::kCopy, 1, 0, {absent(), value(sent, all)}));
      op.exchanges.push_back({.when = when,
                              .kind = CollectiveKind::kAllToAll,
                              .from = {sent},
                              .to = {received},
                              .over = place_.near == place_.ranks ? "experts.near" : "experts",
                              .begin = 1,
                              .end = static_cast<std::uint32_t>(calls->size())});
    }
  }

  OperandRef slots() const { return value(slots_, of_tokens()); }
  Layout of_tokens() const { return Layout::dense(here_, experts_.per_token); }

  void route() {
    const TensorId logits = graph_.linear({.name = "mlp.router",
                                           .input = input_,
                                           .rows = tokens_,
                                           .inputs = hidden_,
                                           .outputs = experts_.count,
                                           .bias = graph_.model().linear_bias,
                                           .full_precision = true,
                                           .projection = Projection::Kind::kRouter});
    const std::int64_t chosen = tokens_ * experts_.per_token;
    weights_ = graph_.tensor("mlp.routing.weights", chosen, Dtype::kFp32, Dtype::kFp32);
    slots_ = graph_.tensor("mlp.routing.slots", chosen, Dtype::kFp32);
    OperandRef bias = absent();
    if (experts_.balance_bias)
      bias = graph_.held(
          graph_.local_vector("mlp.router.balance_bias", experts_.count, Initial::kZeros));
    const Layout scores = Layout::dense(tokens_, experts_.count);
    const KernelArguments arguments = routing_arguments();
    graph_.add(
        {.name = "mlp.routing",
         .inputs = {logits},
         .outputs = {weights_, slots_},
         .saved = {logits, slots_},
         .forward = {call(KernelKind::kRouteForward, experts_.count,
                          {value(logits, scores), bias, value(weights_, of_tokens()), slots()},
                          arguments)},
         .backward = {call(KernelKind::kRouteBackward, experts_.count,
                           {value(logits, scores), bias, slots(), gradient(weights_, of_tokens()),
                            gradient(logits, scores)},
                           arguments)}});
  }

  KernelArguments routing_arguments() const {
    return {.sigmoid_scores = experts_.score == Experts::Score::kSigmoid,
            // A single normalized weight would be 1, which gives the router no gradient.
            .normalised_weights = experts_.per_token > 1,
            .expert_rows = capacity_,
            .expert_groups = experts_.groups,
            .chosen_groups = experts_.groups_per_token};
  }

  KernelCall call(KernelKind kind, std::int64_t width, std::vector<OperandRef> operands,
                  KernelArguments arguments = {}) const {
    KernelCall result = graph_.streaming(kind, here_, width, std::move(operands), arguments);
    result.kernel.dims[2] = experts_.per_token;
    if (kind == KernelKind::kRouteForward || kind == KernelKind::kRouteBackward) return result;
    result.kernel.dims[3] = made_rows();
    // These libraries have their own fused permutations, whatever the stack's are.
    result.kernel.dims[4] =
        fuses_gather() || (place_.near > 0 && graph_.shape().traits.dispatcher_library ==
                                                  DispatcherLibrary::kHybridEp);
    return result;
  }

  bool uses_masks() const {
    return graph_.shape().traits.einsum_dispatch && place_.has_static_shapes() && !moves_tokens();
  }

  /// Appends GShard's MoE dispatch, or its combine if `combines` is set [Lepikhin et al. 2020].
  /// Each is a GEMM with a (tokens, expert slots) mask per sequence, which moves tokens to their
  /// experts' slots or back. The combine mask holds the routing weights, so it has a gradient.
  TensorId add_masked_gemm(const std::string& name, TensorId from, TensorId to, bool combines) {
    const std::int64_t batch = graph_.shape().batch;
    const std::int64_t tokens = std::max<std::int64_t>(tokens_ / batch, 1);
    const std::int64_t rows = std::max<std::int64_t>(sent_rows() / batch, 1);
    const TensorId mask = graph_.activation(name + ".mask", batch * tokens * rows);
    const std::int64_t read = combines ? rows : tokens, written = combines ? tokens : rows;
    const Layout x = Layout::dense(batch * read, width_),
                 y = Layout::dense(batch * written, width_);
    const OperandRef masks = value(mask, Layout::dense(batch * tokens, rows));
    using enum KernelKind;
    Operator op{.name = name,
                .inputs = {from},
                .constants = {slots_},
                .outputs = {to, mask},
                .saved = {mask}};
    op.forward = {graph_.streaming(kCopy, batch * tokens * rows / 2, 0, {slots(), masks}),
                  kernel_call(graph_, kBatchedGemmForward, {written, width_, read, batch},
                              {masks, value(from, x), value(to, y)})};
    op.backward = {kernel_call(graph_, kBatchedGemmBackward, {read, width_, written, batch},
                               {masks, gradient(to, y), gradient(from, x)})};
    if (!place_.saves_masks) {
      op.outputs = {to};
      op.inner = {mask};
      op.saved = {slots_};
      op.backward.insert(op.backward.begin(), op.forward.front());
    }
    if (combines) {
      op.inputs.push_back(weights_);
      op.saved.push_back(from);
      op.backward.push_back(
          kernel_call(graph_, kBatchedGemmBackward, {tokens, rows, width_, batch},
                      {gradient(to, y), value(from, x), gradient(weights_, of_tokens())}));
    }
    graph_.add(std::move(op));
    return to;
  }

  /// Accounts for the memory of an extra tensor that `op` saves for its backward pass. The op's
  /// other kernels already include the time to write it, so a placeholder copy of one element
  /// produces it. The resulting program can be simulated, but not executed.
  void save_also(Operator& op, const char* name, std::int64_t elements, Dtype dtype) {
    op.outputs.push_back(graph_.tensor(op.name + name, elements, dtype));
    op.saved.push_back(op.outputs.back());
    op.forward.push_back(graph_.streaming(KernelKind::kCopy, 1, 0,
                                          {value(op.inputs.front(), Layout::dense(1, 1)),
                                           value(op.outputs.back(), Layout::dense(1, elements))}));
  }

  TensorId permute(TensorId tokens) {
    const TensorId rows = graph_.activation("mlp.permute", made_rows() * width_);
    const Layout all = Layout::dense(made_rows(), width_), x = Layout::dense(here_, width_);
    if (uses_masks()) return add_masked_gemm("mlp.permute", tokens, rows, false);
    graph_.add({.name = "mlp.permute",
                .inputs = {tokens},
                .constants = {slots_},
                .outputs = {rows},
                .saved = {slots_},
                .forward = {call(KernelKind::kPermuteForward, width_,
                                 {value(tokens, x), slots(), value(rows, all)})},
                .backward = {call(KernelKind::kPermuteBackward, width_,
                                  {gradient(rows, all), slots(), gradient(tokens, x)})},
                .waits_for_counts =
                    !place_.has_static_shapes() && place_.rank_capacity == 0 && !fuses_dispatch()});
    // The backward pass still sums the gradients of each token's rows.
    if (fuses_gather()) fuse_into_gemm(graph_.last_operator().forward);
    graph_.last_operator().always_again = fuses_gather() && kernel_ == ExpertKernel::kSonic;
    return rows;
  }

  bool saves_fp32_rows() const {
    return graph_.shape().traits.moe_graph_breaks && !place_.has_static_shapes() &&
           !moves_tokens() && !fuses_gather();
  }

  TensorId unpermute(TensorId rows) {
    const TensorId output = graph_.activation("mlp.unpermute", here_ * width_);
    const Layout all = Layout::dense(made_rows(), width_), y = Layout::dense(here_, width_);
    if (uses_masks()) return add_masked_gemm("mlp.unpermute", rows, output, true);
    const OperandRef weights = value(weights_, of_tokens());
    Operator op{.name = "mlp.unpermute",
                .inputs = {rows, weights_},
                .constants = {slots_},
                .outputs = {output},
                .saved = {weights_, slots_}};
    op.forward = {call(KernelKind::kUnpermuteForward, width_,
                       {value(rows, all), slots(), weights, value(output, y)})};
    OperandRef saved_rows = absent();
    if (saves_fp32_rows()) {
      save_also(op, ".fp32", all.elements(), Dtype::kFp32);
    } else if (!place_.weighs_activation) {
      op.saved.insert(op.saved.begin(), rows);
      saved_rows = value(rows, all);
    }
    op.backward = {call(KernelKind::kUnpermuteBackward, width_,
                        {gradient(output, y), saved_rows, slots(), weights, gradient(rows, all),
                         gradient(weights_, of_tokens())})};
    graph_.add(std::move(op));
    return output;
  }

  struct Travel {
    std::int64_t ranks = 1;
    CollectiveKind kind{};
    std::string over = {};
    std::int64_t arrive = 0;  ///< elements received, if that differs from the number sent
  };
  /// Appends the collective that `travel` describes on the tensor `from`, which has `elements`
  /// elements on this rank, and returns its output. The backward pass sends the gradient with the
  /// inverse collective. The routing indices (`slots_`) have no gradient and need no such
  /// collective.
  TensorId exchange(const std::string& name, TensorId from, std::int64_t elements,
                    const Travel& travel, OperatorRole role = OperatorRole::kMlp) {
    if (travel.ranks == 1) return from;
    using enum CollectiveKind;
    const bool gathers = travel.kind == kAllGather, scatters = travel.kind == kReduceScatter;
    const std::int64_t arrive = travel.arrive > 0 ? travel.arrive
                                : gathers         ? elements * travel.ranks
                                : scatters        ? elements / travel.ranks
                                                  : elements;
    const bool is_routing = from == slots_ || from == weights_;
    const TensorId output = is_routing ? graph_.tensor(name, arrive, Dtype::kFp32, Dtype::kFp32)
                                       : graph_.activation(name, arrive);
    Operator op{.name = name, .outputs = {output}, .role = role};
    (from == slots_ ? op.constants : op.inputs) = {from};
    op.exchanges = {{.when = When::kAfterForward,
                     .kind = travel.kind,
                     .from = {from},
                     .to = {output},
                     .over = travel.over}};
    if (from != slots_)
      op.exchanges.push_back({.when = When::kAfterBackward,
                              .kind = gathers    ? kReduceScatter
                                      : scatters ? kAllGather
                                                 : kAllToAll,
                              .from = {output, true},
                              .to = {from, true},
                              .over = travel.over});
    graph_.add(std::move(op));
    return output;
  }

  /// Appends a hierarchical MoE dispatch or combine, with input and output of shape (tokens, hidden
  /// size). The inter-node and intra-node all-to-alls are pipelined, so they are modeled as
  /// concurrent. Tokens that reach a node are then forwarded within it, so the output is read from
  /// the intra-node all-to-all if there is one.
  TensorId send_by_node(const std::string& name, OperatorRole role, TensorId tokens) {
    const std::int64_t near = place_.near, far = place_.ranks / near;
    const TensorId output = graph_.activation(name, tokens_ * width_);
    Operator op{.name = name, .inputs = {tokens}, .outputs = {output}, .role = role};
    const Layout all = Layout::dense(tokens_, width_);
    std::vector<OperandRef> leave, leave_back, arrive, arrive_back;
    const auto add = [&](std::int64_t ranks, std::int64_t destinations, double load,
                         const char* which) {
      if (ranks == 1) return;
      const auto elements_at = [&](double factor) {
        const double copies =
            std::min(groups_reached(experts_, destinations, place_.round_robin) * factor,
                     static_cast<double>(destinations));
        return ranks * width_ *
               static_cast<std::int64_t>(std::ceil(
                   copies * static_cast<double>(tokens_) / static_cast<double>(ranks) - 1e-9));
      };
      const std::int64_t elements = elements_at(std::min(load, 1.0));
      const Layout copy = Layout::dense(1, elements);
      const auto buffers = [&](const std::string& prefix, Dtype dtype) {
        const std::pair both{graph_.tensor(prefix + ".sent", elements, dtype),
                             graph_.tensor(prefix + ".received", elements_at(load), dtype)};
        op.inner.insert(op.inner.end(), {both.first, both.second});
        return both;
      };
      auto forward = buffers(name + "." + which, graph_.shape().storage()), backward = forward;
      // FP8 applies to data that is sent toward the experts: the forward pass of a dispatch, and
      // the backward pass of a combine.
      if (place_.fp8_dispatch)
        (role == OperatorRole::kDispatch ? forward : backward) =
            buffers(name + "." + which + ".fp8", Dtype::kFp8);
      leave.insert(leave.end(), {value(tokens, all), value(forward.first, copy)});
      leave_back.insert(leave_back.end(), {gradient(output, all), value(backward.first, copy)});
      arrive = {value(forward.second, copy), value(output, all)};
      arrive_back = {value(backward.second, copy), gradient(tokens, all)};
      for (const auto& [when, both] :
           {std::pair{When::kAmidForward, forward}, std::pair{When::kAmidBackward, backward}})
        op.exchanges.push_back({.when = when,
                                .kind = CollectiveKind::kAllToAll,
                                .from = {both.first},
                                .to = {both.second},
                                .over = std::string("experts.") + which,
                                .begin = 1,
                                .end = 1});
    };
    add(far, far, place_.node_load, "far");
    add(near, place_.ranks, place_.rank_load, "near");
    // Count each token once in the cost of the copy kernels, even if it is sent to several ranks.
    // The real communication kernels replicate tokens while sending them, without further memory
    // traffic.
    const auto copy = [&](std::vector<OperandRef> operands) {
      return graph_.streaming(KernelKind::kCopy, all.elements(), 0, std::move(operands));
    };
    op.forward = {copy(std::move(leave)), copy(std::move(arrive))};
    op.backward = {copy(std::move(leave_back)), copy(std::move(arrive_back))};
    graph_.add(std::move(op));
    return output;
  }

  /// Appends the extra copy that PyTorch makes around a tensor-parallel collective in dropless MoE.
  /// The collective is called with a list of tensors, which PyTorch copies to or from a flat
  /// buffer.
  TensorId stage(const std::string& name, TensorId rows) {
    if (row_ranks_ == 1 || place_.has_static_shapes()) return rows;
    return add_copy(graph_, name, rows, Layout::dense(1, held_ * expert_rows() * width_));
  }

  /// Appends a copy that regroups the received tokens from (sending rank, expert) order to (expert,
  /// sending rank) order if `by_expert` is set, and back otherwise.
  TensorId reorder(const std::string& name, TensorId rows, bool by_expert) {
    if (senders_ == 1 || held_ == 1) return rows;
    const std::int64_t block = capacity_ * width_, elements = held_ * expert_rows() * width_;
    std::vector<Piece> pieces;
    for (std::int64_t sender = 0; sender < senders_; ++sender) {
      const Layout sent = Layout::dense(held_, block, sender * held_ * block);
      const Layout sorted = Layout::columns_of(held_, senders_ * block, sender * block, block);
      pieces.push_back({rows, by_expert ? sent : sorted, by_expert ? sorted : sent});
    }
    return add_pieces(graph_, name, elements, pieces);
  }

  TensorId run_experts(TensorId rows) {
    LocalShape shape = graph_.shape();
    shape.traits.fused_bias_gelu |= fuses_activation();
    const GraphBuilder::Scope scope(graph_, graph_.model(), shape);
    const bool gated = graph_.model().gated_mlp;
    const std::int64_t ffn = experts_.ffn_hidden_size / place_.tensor_ranks;
    WeightShape up{.rows = (gated ? 2 : 1) * ffn, .columns = width_};
    WeightShape down{.rows = width_, .columns = ffn};
    down.deviation /= std::sqrt(2 * static_cast<double>(graph_.model().num_layers));
    if (place_.tensor_ranks > 1) {
      up.split = SplitAxis::kRows;
      up.sections.assign(gated ? 2 : 1, ffn);
      down.split = SplitAxis::kColumns;
      down.sections = {ffn};
    }
    const TensorId inner =
        product("mlp.experts.up", gated ? Projection::Kind::kGateUp : Projection::Kind::kUp, rows,
                std::move(up));
    graph_.set_submodule(graph_.num_operators() - 1, Submodule::kExpertFc1);
    const TensorId activated =
        add_activation(graph_, "mlp.experts.activation", inner, held_ * expert_rows(), ffn);
    graph_.set_submodule(graph_.num_operators() - 1, Submodule::kExpertActivation);
    if (Operator& op = graph_.last_operator(); fuses_activation()) {
      for (auto* const calls : {&op.forward, &op.backward}) fuse_into_gemm(*calls);
      op.always_again = kernel_ == ExpertKernel::kSonic;  // It saves only the first GEMM's output.
    }
    // masked_fill copies the input and the results of both GEMMs, and then fills the copies.
    if (Operator& op = graph_.last_operator();
        graph_.kernel_form(KernelSite::kExperts) == KernelForm::kMasked) {
      const std::int64_t masked = 2 * held_ * expert_rows() * (2 * width_ + (gated ? 2 : 1) * ffn);
      const Layout all = Layout::dense(held_ * expert_rows(), ffn);
      const auto masks = [&](const OperandRef& tensor) {
        return graph_.streaming(KernelKind::kCopy, masked, 0, {tensor, tensor});
      };
      op.forward.push_back(masks(value(activated, all)));
      op.backward.insert(op.backward.begin(), masks(gradient(activated, all)));
    }
    if (const std::int64_t widths = unfused_widths(); widths > 0)
      save_also(graph_.last_operator(), ".unfused", widths * held_ * expert_rows() * ffn,
                graph_.shape().storage());
    const TensorId output =
        product("mlp.experts.down", Projection::Kind::kDown, activated, std::move(down));
    return has_unfused_biases() ? add_unfused_biases(output, ffn) : output;
  }

  /// Returns how many more tensors of the size of its output the experts' activation saves than
  /// that of a dense MLP.
  std::int64_t unfused_widths() const {
    const Model& model = graph_.model();
    const Traits& traits = graph_.shape().traits;
    // These are the clamped gate, the clamped value and the sigmoid's output.
    if (!traits.megatron_core || !place_.weighs_activation)
      return model.gated_mlp && model.linear_bias && !traits.fused_bias_gelu ? 3 : 0;
    // Clamping precedes the fused kernel, so both its inputs and its results are saved.
    const std::int64_t clamped = has_clamped_experts(model) ? 2 : 0;
    const bool has_fused_kernel = model.gated_mlp || model.activation == Activation::kSquaredRelu;
    if (traits.fused_bias_gelu && has_fused_kernel && (!model.linear_bias || clamped > 0))
      return clamped;
    // TEGroupedMLP saves the result before it applies the routing weights, and the value with its
    // offset. A fused dense MLP also lacks the activated gate.
    if (!model.gated_mlp) return 1;
    return 2 + (traits.fused_bias_gelu ? 1 : 0) + clamped;
  }

  /// Returns whether the experts' biases are added by separate kernels instead of by the GEMM. This
  /// happens if the bias is scaled by a routing weight, which a GEMM cannot do, and with PyTorch's
  /// grouped GEMM, which has no bias. Programs with these kernels can be simulated, but not
  /// executed.
  bool has_unfused_biases() const {
    return graph_.model().linear_bias && !fuses_activation() &&
           (place_.weighs_activation || !graph_.shape().traits.fused_bias_gelu);
  }

  /// Appends an operator that models the experts' unfused bias and clamp kernels. In each pass, it
  /// runs one copy kernel with the same total memory traffic.
  TensorId add_unfused_biases(TensorId input, std::int64_t ffn) {
    const std::int64_t rows = held_ * expert_rows(), clamped = graph_.model().gated_mlp ? ffn : 0;
    const TensorId output = graph_.activation("mlp.experts.biased", rows * width_);
    const Layout all = Layout::dense(rows, width_);
    const auto copy = [&](std::int64_t UnfusedCopies::*pass, std::vector<OperandRef> operands) {
      const std::int64_t width = kExpertBiasCopies.*pass * width_ + kClampCopies.*pass * clamped;
      return graph_.streaming(KernelKind::kCopy, rows * width, 0, std::move(operands));
    };
    graph_.add({.name = "mlp.experts.biased",
                .inputs = {input},
                .outputs = {output},
                .forward = {copy(&UnfusedCopies::forward, {value(input, all), value(output, all)})},
                .backward = {copy(&UnfusedCopies::backward,
                                  {gradient(output, all), gradient(input, all)})}});
    return output;
  }

  /// Appends a grouped GEMM that computes y = x w' for all local experts in one launch.
  TensorId product(const std::string& name, Projection::Kind projection, TensorId x,
                   WeightShape shape) {
    const std::int64_t rows = expert_rows(), in = shape.columns, out = shape.rows;
    const WeightHome home = place_.own_grid ? WeightHome::kExperts : WeightHome::kGraph;
    const TensorId y = graph_.activation(name, held_ * rows * out);
    const Layout inputs = stacked(held_, rows, in), outputs = stacked(held_, rows, out);
    Operator op{.name = name, .inputs = {x}, .outputs = {y}, .saved = {x}};
    op.projection = {
        .kind = projection, .routed = true, .splits_inputs = projection == Projection::Kind::kDown};
    op.filled = static_cast<double>(token_ranks_ * tokens_ * experts_.per_token) /
                static_cast<double>(sent_rows());
    const auto add_weight = [&](const char* what, WeightShape of) {
      of.matrices = held_;
      const Layout layout = stacked(held_, of.rows, of.columns);
      op.weights.push_back(
          graph_.weight({.name = name + what, .shape = std::move(of), .home = home}));
      std::pair refs{graph_.held(op.weights.back()), graph_.gradient_of_weight(op.weights.back())};
      refs.first.layout = refs.second.layout = layout;
      return refs;
    };
    const auto [weight, weight_gradient] = add_weight(".weight", std::move(shape));
    std::pair bias{absent(), absent()};
    if (graph_.model().linear_bias)
      bias = add_weight(".bias", {.columns = out, .initial = Initial::kZeros});
    const auto kernel = [&](KernelKind kind, std::int64_t m, std::int64_t n, std::int64_t k) {
      return Kernel{.kind = kind, .dtype = graph_.product_dtype(), .dims = {m, n, k, held_}};
    };
    op.forward = {
        {.kernel = kernel(KernelKind::kGemmForward, rows, out, in),
         .operands = {value(x, inputs), weight, bias.first, value(y, outputs), absent()}}};
    op.backward = {{.kernel = kernel(KernelKind::kGemmDgrad, rows, in, out),
                    .operands = {gradient(y, outputs), weight, gradient(x, inputs)}}};
    op.wgrad = {
        {.kernel = kernel(KernelKind::kGemmWgrad, in, out, rows),
         .operands = {value(x, inputs), gradient(y, outputs), weight_gradient, bias.second}}};
    graph_.scale_products(op);
    // A fused MLP quantizes the tensors between its GEMMs, and fused dispatch also the outer ones.
    const bool is_down = projection == Projection::Kind::kDown;
    if (fuses_activation()) fuse_into_gemm(is_down ? op.forward : op.backward);
    if (fuses_dispatch()) {
      fuse_into_gemm(is_down ? op.backward : op.forward);
      send_during_gemms(op);
    }
    if (place_.saves_weights)
      save_also(op, ".weight_view", held_ * in * out, graph_.shape().storage());
    graph_.add(std::move(op));
    return y;
  }

  /// Appends the per-token gate logit, whose sigmoid scales the shared experts' output.
  TensorId add_shared_gate() {
    return graph_.linear({.name = "mlp.shared.gate",
                          .input = input_,
                          .rows = tokens_,
                          .inputs = hidden_,
                          .outputs = 1,
                          .full_precision = true,
                          .projection = Projection::Kind::kSharedGate});
  }

  /// Appends sigmoid(gate) * shared, with one gate value per token, and returns the result. This
  /// reuses the MoE routing kernels, because it is equivalent to routing every token to a single
  /// expert.
  TensorId weigh(TensorId shared, TensorId gate) {
    const Layout all = Layout::dense(tokens_, hidden_), column = Layout::dense(tokens_, 1);
    const auto to_one_expert = [&](KernelKind kind, std::int64_t width, std::int64_t rows,
                                   std::vector<OperandRef> operands, KernelArguments arguments) {
      KernelCall result = graph_.streaming(kind, tokens_, width, std::move(operands), arguments);
      result.kernel.dims[2] = 1;
      result.kernel.dims[3] = rows;
      return result;
    };
    const TensorId weights =
        graph_.tensor("mlp.shared.sigmoid", tokens_, Dtype::kFp32, Dtype::kFp32);
    const TensorId slots = graph_.tensor("mlp.shared.slots", tokens_, Dtype::kFp32);
    const KernelArguments sigmoid{.sigmoid_scores = true,
                                  .normalised_weights = false,
                                  .expert_rows = tokens_,
                                  .expert_groups = 1,
                                  .chosen_groups = 1};
    graph_.add({.name = "mlp.shared.sigmoid",
                .inputs = {gate},
                .outputs = {weights, slots},
                .saved = {gate, slots},
                .forward = {to_one_expert(
                    KernelKind::kRouteForward, 1, 0,
                    {value(gate, column), absent(), value(weights, column), value(slots, column)},
                    sigmoid)},
                .backward = {to_one_expert(KernelKind::kRouteBackward, 1, 0,
                                           {value(gate, column), absent(), value(slots, column),
                                            gradient(weights, column), gradient(gate, column)},
                                           sigmoid)}});
    const TensorId output = graph_.activation("mlp.shared.weighed", tokens_ * hidden_);
    graph_.add({.name = "mlp.shared.weighed",
                .inputs = {shared, weights},
                .constants = {slots},
                .outputs = {output},
                .saved = {shared, weights, slots},
                .forward = {to_one_expert(KernelKind::kUnpermuteForward, hidden_, tokens_,
                                          {value(shared, all), value(slots, column),
                                           value(weights, column), value(output, all)},
                                          {})},
                .backward = {to_one_expert(
                    KernelKind::kUnpermuteBackward, hidden_, tokens_,
                    {gradient(output, all), value(shared, all), value(slots, column),
                     value(weights, column), gradient(shared, all), gradient(weights, column)},
                    {})}});
    return output;
  }

  /// Adds to `shared` the pending bias of the shared expert's last GEMM, and `routed` unless it is
  /// kNoTensor.
  TensorId sum(const std::string& name, TensorId shared, TensorId routed) {
    return add_bias_dropout_sum(graph_, name, Layout::dense(tokens_, hidden_), shared, routed,
                                graph_.activation(name, tokens_ * hidden_));
  }

  GraphBuilder& graph_;
  const Experts& experts_;
  const ExpertShape& place_;
  ExpertKernel kernel_ = graph_.shape().traits.expert_kernel;
  TensorId input_;
  std::int64_t tokens_;  ///< number of tokens on this rank
  /// The number of tokens that this rank sorts by expert; with the all-gather dispatcher, this
  /// includes the tokens of the other expert-parallel ranks.
  std::int64_t here_ = tokens_;
  std::int64_t hidden_;
  std::int64_t width_;  ///< features per token in a routed expert's input and output
  /// The ranks that shard an expert all-gather either their tokens before the dispatch, or their
  /// rows after it. These are the sizes of the two groups, of which one is 1.
  std::int64_t token_ranks_, row_ranks_;
  std::int64_t capacity_;  ///< rows that each rank sends to one expert
  std::int64_t held_;      ///< number of local experts
  std::int64_t senders_;   ///< number of ranks that send tokens to this one
  std::string within_ = place_.own_grid ? "experts.tensor" : "tensor";  ///< the group of `etp`
  TensorId weights_ = kNoTensor, slots_ = kNoTensor;
};

}  // namespace

TensorId add_experts(GraphBuilder& graph, TensorId input) {
  return ExpertLayer(graph, input).add();
}

}  // namespace stepcast
