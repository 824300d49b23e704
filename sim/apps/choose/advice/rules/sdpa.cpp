// Suggests scaled_dot_product_attention (SDPA) if attention materializes its scores, with a batched
// GEMM, a softmax and another batched GEMM.
#include <algorithm>
#include <set>
#include <tuple>

#include "sim/apps/choose/advice/dataflow.h"
#include "sim/apps/choose/advice/rule.h"
#include "sim/base/plain_text.h"
#include "sim/capture/sdpa_backend.h"

namespace stepcast::advice {
namespace {

/// The operators on attention scores that a fused attention kernel can replace. SDPA is not
/// suggested if any other operator, such as tanh, is applied to the scores.
constexpr std::string_view kScoreOperators =
    "mul div add sub masked_fill where maximum _to_copy clone _softmax _safe_softmax max amax exp "
    "sum "
    "native_dropout inductor.*";

struct Attention {
  /// The positions of the two forward GEMMs: `scores` computes Q * K^T, and `values` multiplies the
  /// probabilities by V.
  Position scores = kNone, values = kNone;
  std::set<Position> forward = {}, backward = {};
  std::vector<Position> backward_gemms = {};
  std::optional<RecordedTensor> mask = {}, bias_gradient = {};
  std::int64_t heads = 1;
  bool has_heads = false;  ///< whether the scores have a dimension for the heads
  bool has_softmax = false, is_causal = false, has_dropout = false;
  /// Whether the probabilities are averaged over the heads, as nn.MultiheadAttention does for the
  /// attention weights that it returns.
  bool averages_heads = false;
  bool is_math_backend = false;
};

/// Recognizes an unfused attention by tracing the result of one batched GEMM through the forward
/// and backward passes.
class AttentionMatcher {
 public:
  AttentionMatcher(const EditableStep& step, const Dataflow& flow, Position first)
      : step_(step),
        flow_(flow),
        found_{.scores = first},
        queries_(left_of(step.op(first)).shape[1]),
        keys_(right_of(step.op(first)).shape[2]),
        size_(step.op(first).outputs[0].elements()) {}

  std::optional<Attention> match() && {
    const RecordedOperator& first = step_.op(found_.scores);
    if (first.inputs.size() == 3 && first.argument("beta", 1) != 0) found_.mask = first.inputs[0];
    add(found_.scores, found_.forward);
    while (!pending_.empty() && step_.op(*pending_.begin()).phase == first.phase)
      if (!add_forward(pending_.extract(pending_.begin()).value())) return {};
    if (has_factor_ || lacks_sum_) return {};
    if (found_.values == kNone || (!pending_.empty() && !add_backward())) return {};
    classify_mask();
    return std::move(found_);
  }

 private:
  bool is_batched_gemm(Position at) const {
    return step_.kind(step_.op(at)) == OperatorKind::kGemm &&
           left_of(step_.op(at)).shape.size() == 3;
  }
  bool is_score_or_row(const RecordedTensor& tensor) const {
    return tensor.elements() == size_ || tensor.elements() * static_cast<double>(keys_) == size_;
  }

  void add(Position at, std::set<Position>& pass) {
    pass.insert(at);
    for (const RecordedTensor& output : step_.op(at).outputs)
      for (const Position reader : flow_.readers(at, output)) pending_.insert(reader);
  }

  bool add_forward(Position at) {
    const RecordedOperator& op = step_.op(at);
    if (op.outputs.empty()) return false;
    if (is_batched_gemm(at)) {
      found_.forward.insert(at);
      return std::exchange(found_.values, at) == kNone && found_.has_softmax &&
             sums_normalized_axis(at);
    }
    if (step_.is(op, "mean") && found_.values != kNone &&
        flow_.readers(at, op.outputs[0]).empty()) {
      found_.forward.insert(at);
      return found_.averages_heads = true;
    }
    const auto mentions = [&](const char* part) {
      return step_.name(op).find(part) != std::string_view::npos;
    };
    if (!step_.is(op, kScoreOperators) || mentions("tanh") || !is_score_or_row(op.outputs[0]))
      return false;
    for (const RecordedTensor& input : op.inputs) {
      if (found_.forward.contains(flow_.writer(at, input)) || input.shape.size() < 2) continue;
      if (step_.kind(op) == OperatorKind::kCompiled &&
          (input.shape.back() < keys_ || input.elements() == size_))
        continue;
      if (found_.has_softmax) return false;
      if (input.shape.back() > 1) has_factor_ = step_.is(op, "mul div");
      if (input.shape.back() > 1 && (!found_.mask || input.bytes > found_.mask->bytes))
        found_.mask = input;
    }
    if (op.outputs[0].shape.size() == 4) found_.heads = op.outputs[0].shape[1];
    found_.has_heads |= op.outputs[0].shape.size() == 4;
    found_.has_softmax |= mentions("softmax") || step_.is(op, "exp") || mentions("_exp_");
    found_.has_dropout |= mentions("dropout");
    found_.is_math_backend |= mentions("_safe_softmax");
    found_.is_causal |= mentions("_tril") || mentions("_triu") || mentions("_arange");
    if (normalizes_rows_.has_value() && step_.is(op, "add sub maximum")) return false;
    note_normalization(op);
    add(at, found_.forward);
    return true;
  }

  void note_normalization(const RecordedOperator& op) {
    if (step_.is(op, "exp sum")) lacks_sum_ = step_.is(op, "exp");
    if (op.inputs[0].layout != op.outputs[0].layout) normalizes_rows_.reset();
    if (!step_.is(op, "_softmax _safe_softmax")) return;
    const std::vector<std::int64_t>& shape = op.outputs[0].shape;
    const std::int64_t dim = op.argument("dim", -1), rank = std::ssize(shape);
    const auto next = std::clamp<std::int64_t>((dim < 0 ? rank + dim : dim) + 1, 0, rank);
    normalizes_rows_ = std::count(shape.begin() + next, shape.end(), 1) == rank - next;
  }

  /// Returns false if the GEMM at `at` is known to sum over another axis than the softmax does.
  /// Slot attention, for example, normalizes over the queries.
  bool sums_normalized_axis(Position at) const {
    const RecordedOperator& op = step_.op(at);
    const bool is_left = found_.forward.contains(flow_.writer(at, left_of(op)));
    const TensorLayout layout = (is_left ? left_of(op) : right_of(op)).layout;
    if (!normalizes_rows_ || layout == TensorLayout::kStrided || queries_ == 1 || keys_ == 1)
      return true;
    return *normalizes_rows_ == (is_left == (layout == TensorLayout::kContiguous));
  }

  /// Returns the GEMM that computes the gradient of the attention probabilities, or kNone. This
  /// GEMM does not read the attention scores, so following their data flow does not find it.
  /// Instead, searches the operators just before the softmax backward for a GEMM whose output is as
  /// large as the scores.
  Position probability_gradient() const {
    constexpr Position kFarthest = 64;
    const auto softmax =
        std::ranges::find_if(pending_, [&](Position at) { return !is_batched_gemm(at); });
    if (softmax == pending_.end()) return kNone;
    for (Position at = *softmax; at > found_.values && at + kFarthest > *softmax; --at)
      if (std::holds_alternative<RecordedOperator>(step_.entries()[at]) && is_batched_gemm(at) &&
          !pending_.contains(at) && step_.op(at).outputs[0].elements() == size_)
        return at;
    return kNone;
  }

  bool add_backward() {
    constexpr std::size_t kGemms = 4;
    const Position first = probability_gradient();
    if (first == kNone) return false;
    found_.backward_gemms = {first};
    add(first, found_.backward);
    while (!pending_.empty()) {
      const Position at = pending_.extract(pending_.begin()).value();
      const RecordedOperator& op = step_.op(at);
      if (op.phase != Phase::kBackward || op.outputs.empty()) return false;
      if (found_.backward_gemms.size() == kGemms ||
          (!is_batched_gemm(at) && !is_score_or_row(op.outputs[0]))) {
        for (const RecordedTensor& input : op.inputs)
          if (found_.backward.contains(flow_.writer(at, input))) found_.bias_gradient = input;
      } else if (is_batched_gemm(at)) {
        found_.backward.insert(at);
        found_.backward_gemms.push_back(at);
      } else {
        add(at, found_.backward);
      }
    }
    return found_.backward_gemms.size() > 1;
  }

  /// Decides whether the fused attention needs an explicit mask. A record has no tensor values, so
  /// a constant square mask that all samples share is assumed to be causal. For a Transformers
  /// model without padding, the mask is dropped, because Transformers then passes no mask to SDPA.
  void classify_mask() {
    if (!found_.mask) found_.bias_gradient.reset();
    if (!found_.mask || found_.bias_gradient || found_.mask->shape.size() < 2) return;
    const RecordedTensor& mask = *found_.mask;
    const auto side = static_cast<double>(mask.shape.back());
    if (step_.rank().location(step_.op(found_.scores).source).has_path(kTransformersModels) &&
        !step_.rank().sites.lacks_sdpa) {
      if (step_.rank().sites.padding.value_or(0) > 0 || mask.shape[1] > 1) return;
      found_.is_causal = is_listed(step_.header().model, "*CausalLM *LMHeadModel");
      found_.mask.reset();
    } else if (queries_ == keys_ && mask.shape.rbegin()[1] == mask.shape.back() &&
               mask.elements() == side * side) {
      found_.is_causal = true;
      found_.mask.reset();
    }
  }

  const EditableStep& step_;
  const Dataflow& flow_;
  Attention found_;
  std::int64_t queries_, keys_;
  double size_;
  // Whether a matrix multiplies the scores. It is a mask only if a fill follows, as in
  // s * m - 1e9 * (1 - m).
  bool has_factor_ = false;
  bool lacks_sum_ = false;               // whether exp() is not normalized
  std::optional<bool> normalizes_rows_;  // whether the softmax runs along the innermost axis
  std::set<Position> pending_;  // the operators that read scores, and have not been visited yet
};

class AttentionFuser {
 public:
  explicit AttentionFuser(EditableStep& step) : step_(step), flow_(step) {}

  void fuse(const Attention& attention) {
    is_math_backend_ = attention.is_math_backend;
    const RecordedOperator &first = step_.op(attention.scores),
                           &second = step_.op(attention.values);
    const std::int64_t matrices = left_of(first).shape[0], head = left_of(first).shape[2];
    const std::int64_t heads =
        attention.heads > 0 && matrices % attention.heads == 0 ? attention.heads : 1;
    const std::int64_t queries = left_of(first).shape[1], keys = right_of(first).shape[2];
    const auto shaped = [&](RecordedTensor tensor, std::int64_t rows, std::int64_t columns) {
      tensor.shape = {matrices / heads, heads, rows, columns};
      tensor.layout = TensorLayout::kStrided;
      return tensor;
    };
    const bool has_scores_left =
        attention.forward.contains(flow_.writer(attention.values, left_of(second)));
    const RecordedTensor value =
        uncopied(attention.values, has_scores_left ? right_of(second) : left_of(second));
    const std::int64_t value_head = value.shape[has_scores_left ? 2 : 1];
    std::vector inputs = {shaped(uncopied(attention.scores, left_of(first)), queries, head),
                          shaped(uncopied(attention.scores, right_of(first)), keys, head),
                          shaped(value, keys, value_head)};
    if (attention.mask)
      inputs.push_back(
          shaped(as_bias(*attention.mask, value.dtype, attention.values), queries, keys));
    const RecordedTensor output = shaped(copied(attention.values), queries, value_head);
    const std::string name = attention_operator(step_.header(), capability_of(step_.header()),
                                                inputs[0], value_head, attention.mask.has_value());
    add_fused(name, attention, attention.values, inputs, {output});
    removed_.insert(attention.forward.begin(), attention.forward.end());
    if (attention.backward.empty()) return;
    const Position start = attention.backward_gemms.front();
    const RecordedTensor& gradient =
        has_scores_left ? left_of(step_.op(start)) : right_of(step_.op(start));
    inputs.insert(inputs.begin(), shaped(uncopied(start, gradient), queries, value_head));
    inputs.push_back(output);
    std::vector<RecordedTensor> gradients;
    for (const Position gemm : attention.backward_gemms)
      if (gemm != start) gradients.push_back(copied(gemm));
    if (attention.bias_gradient) gradients.push_back(*attention.bias_gradient);
    add_fused(name + "_backward", attention, start, inputs, gradients);
    removed_.insert(attention.backward.begin(), attention.backward.end());
  }

  /// Removes the operators that fused attention replaces, and any operator whose result is then
  /// unused, such as the construction of a causal mask.
  void finish() && {
    for (auto at = step_.operators().rbegin(); at != step_.operators().rend(); ++at) {
      const RecordedOperator& op = step_.op(*at);
      if (step_.kind(op) < OperatorKind::kEmpty || op.outputs.size() > 1 ||
          kept_.contains(op.outputs[0].allocation))
        continue;
      std::vector<Position> users = flow_.readers(*at, op.outputs[0]);
      if (step_.kind(op) == OperatorKind::kEmpty) users = {flow_.writer(kNone, op.outputs[0])};
      if (!users.empty() &&
          std::ranges::all_of(users, [&](Position user) { return removed_.contains(user); }))
        removed_.insert(*at);
    }
    for (const Position at : removed_) step_.remove(at);
  }

 private:
  /// Returns `mask` as the fused kernels take it, a contiguous bias of the type `dtype`, and
  /// inserts the copies that this needs before `at`.
  RecordedTensor as_bias(RecordedTensor mask, Dtype dtype, Position at) {
    const auto copy = [&](const char* name, TensorLayout layout) {
      RecordedTensor bias = mask;
      bias.bytes = mask.elements() * static_cast<double>(size_of(dtype));
      std::tie(bias.dtype, bias.is_floating, bias.layout) = std::tuple(dtype, true, layout);
      bias = step_.new_tensor(bias, step_.op(at));
      kept_.insert(mask.allocation);
      step_.insert_before(at, step_.new_operator(name, step_.op(at), {mask}, {bias}));
      mask = bias;
    };
    if (!mask.is_floating || mask.dtype != dtype) copy("aten._to_copy", mask.layout);
    if (mask.layout == TensorLayout::kChannelsLast || mask.layout == TensorLayout::kTransposed)
      copy("aten.clone", TensorLayout::kContiguous);
    return mask;
  }

  void add_fused(const std::string& name, const Attention& attention, Position at,
                 const std::vector<RecordedTensor>& inputs,
                 const std::vector<RecordedTensor>& outputs) {
    RecordedOperator op = step_.new_operator(name, step_.op(at), inputs, outputs);
    op.arguments = step_.op(at).arguments;
    op.arguments.push_back({"is_causal", {attention.is_causal && !attention.mask}});
    for_each_tensor(op, [&](const RecordedTensor& tensor) { kept_.insert(tensor.allocation); });
    step_.insert_before(at, std::move(op));
  }

  bool is_plain_copy(Position at) const {
    const RecordedOperator& op = step_.op(at);
    return step_.is(op,
                    "clone inductor.triton_poi_fused_clone* "
                    "inductor.triton_poi_fused__unsafe_view_clone*") &&
           op.inputs.size() == 1 && op.outputs.size() == 1 &&
           op.inputs[0].bytes >= op.outputs[0].bytes;
  }

  /// Returns whether the math backend of SDPA has added the operator: it scales the queries and the
  /// keys, and computes in fp32.
  bool is_of_math_backend(Position at) const {
    const RecordedOperator& op = step_.op(at);
    return is_math_backend_ && step_.is(op, "mul _to_copy") && op.inputs.size() == 1 &&
           op.outputs.size() == 1 && op.inputs[0].allocation != kNone &&
           op.inputs[0].elements() == op.outputs[0].elements();
  }

  /// If `input` is a contiguous copy of another tensor, returns `input` redirected to the original
  /// tensor's allocation; otherwise returns it unchanged. A batched GEMM needs such copies, whereas
  /// fused attention accepts strided inputs.
  RecordedTensor uncopied(Position at, RecordedTensor input) {
    const Position writer = flow_.writer(at, input);
    if (writer == kNone || !(is_plain_copy(writer) || is_of_math_backend(writer))) return input;
    const RecordedTensor& original = step_.op(writer).inputs[0];
    input.allocation = original.allocation;
    if (step_.kind(step_.op(writer)) == OperatorKind::kCompiled) removed_.insert(writer);
    if (!is_math_backend_) return input;
    return is_half(original) ? with_dtype(input, original.dtype) : uncopied(writer, input);
  }

  /// Returns the tensor that fused attention writes in place of the operator `at`. If its only
  /// reader is the copy that merges the heads, removes that copy and returns its output, because
  /// fused attention writes the [tokens, heads] layout directly.
  RecordedTensor copied(Position at) {
    const RecordedTensor& output = step_.op(at).outputs[0];
    const std::vector<Position> readers = flow_.readers(at, output);
    if (readers.size() != 1) return output;
    const bool continues = is_fp32(output) && is_of_math_backend(readers[0]);
    if (!continues && !is_plain_copy(readers[0])) return output;
    removed_.insert(readers[0]);
    return continues ? copied(readers[0]) : step_.op(readers[0]).outputs[0];
  }

  EditableStep& step_;
  const Dataflow flow_;
  std::set<Position> removed_;
  bool is_math_backend_ = false;  // whether the attention that is being fused has run that backend
  // The allocations that the fused attention operators read or write.
  std::set<std::uint32_t> kept_;
};

std::string sdpa_arguments(const std::vector<Attention>& found) {
  std::string text =
      "It replaces both GEMMs and all between them. Pass (batch, heads, tokens, size) tensors";
  if (std::ranges::any_of(found, &Attention::has_dropout))
    text += "; dropout_p, or 0 in evaluation";
  if (std::ranges::any_of(found, &Attention::is_causal))
    text += "; is_causal=True if the mask is causal, as assumed";
  if (std::ranges::any_of(found, [](const Attention& each) { return each.mask.has_value(); }))
    text +=
        "; a mask (True attends) or bias as attn_mask, made contiguous, since SDPA otherwise falls "
        "back to its math backend";
  return text + "; scale unless it is 1/sqrt(size).";
}

/// Returns the changes that rewrite each distinct attention in the user's code, or none if any of
/// them is not confined to one of the user's files.
std::vector<ScriptChange> rewriting_changes(const EditableStep& step,
                                            const std::vector<Attention>& found) {
  std::vector<ScriptChange> changes;
  std::set<std::uint32_t> seen;
  for (const Attention& attention : found) {
    if (!seen.insert(step.op(attention.scores).source).second) continue;
    const SourceLocation first = step.rank().location(step.op(attention.scores).source),
                         second = step.rank().location(step.op(attention.values).source);
    if (first.text.empty() || first.is_in_library() || first.file != second.file) return {};
    changes.push_back({kFuseAttention, {first, second}, {attention.has_heads ? "4" : "3"}});
  }
  return changes;
}

Edit attention_edit(const EditableStep& step, const std::vector<Attention>& found) {
  SourceWeights weights;
  for (const Attention& attention : found)
    weights[step.op(attention.scores).source] += step.op(attention.scores).outputs[0].bytes;
  Edit edit{.sources = heaviest_first(step, weights),
            .change = "F.scaled_dot_product_attention(q, k, v, ...)",
            .caveat = "A double backward pass fails, and dropout draws other numbers.",
            .numerics = Numerics::kRounding};
  const std::string in_library = !edit.sources.empty() && edit.sources[0].is_in_library()
                                     ? "Override the code in " + edit.sources[0].library_file + ". "
                                     : "";
  const std::string masked = " A query whose keys are all masked can get other results.";
  if (std::ranges::any_of(found, &Attention::is_math_backend)) {
    edit.change = "let SDPA use a fused backend";
    edit.how =
        in_library +
        "SDPA has fallen back to its math backend. Pass 4-D tensors with equally many heads, and "
        "make the last dimension of each and of attn_mask contiguous.";
  } else if (std::ranges::any_of(found, &Attention::averages_heads)) {
    edit.change = "need_weights=False for MultiheadAttention";
    edit.how = "It then returns None for the attention weights." + masked;
    if (in_library.empty())
      edit.changes = {{"keyword", {}, {"MultiheadAttention", "need_weights", "False"}}};
  } else if (!step.rank().sites.lacks_sdpa && !edit.sources.empty() &&
             edit.sources[0].has_path(kTransformersModels)) {
    edit.change = "attn_implementation=\"sdpa\"";
    edit.how =
        "Pass it to from_pretrained() or from_config(). The model then returns no attention "
        "weights." +
        masked;
    if (const ModelSite* const model = named_model(step);
        model && !wraps_transformers_model(step)) {
      const ScriptName inner = unwrapped_name(*model);
      edit.changes = {
          {"insert", {inner.before}, {inner.name + ".set_attn_implementation(\"sdpa\")"}}};
    }
  } else {
    edit.how = in_library + sdpa_arguments(found);
    if (std::ranges::any_of(found, &Attention::is_causal))
      edit.patch_note =
          "The patch passes the mask. If that is causal in every step, is_causal=True is faster.";
    if (!is_model_compiled(step)) edit.changes = rewriting_changes(step, found);
    if (std::ranges::any_of(found, [](const Attention& each) { return each.mask.has_value(); }))
      edit.how += masked;
  }
  return edit;
}

/// Returns whether a fused kernel accepts `query`. On a GPU, none takes fp64, and only
/// FlashAttention pads a head whose size is not a multiple of 16 bytes.
bool has_fused_kernel(const RankHeader& header, const RecordedTensor& query, bool has_mask) {
  const std::int64_t capability = capability_of(header);
  if (capability > 0 && !is_fp32(query) && !is_half(query)) return false;
  return query.shape[2] * size_of(query.dtype) % 16 == 0 ||
         (is_half(query) && !has_mask && (capability == 0 || capability >= 80));
}

std::optional<Finding> find_sdpa(const EditableStep& step, const Report&) {
  // Fused attention has no double backward pass.
  if (!step.has("bmm baddbmm") || step.header().has_double_backward) return {};
  const Dataflow flow(step);
  std::vector<Attention> found;
  for (const Position at : step.operators()) {
    const RecordedOperator& op = step.op(at);
    if (!is_forward(op) || step.kind(op) != OperatorKind::kGemm || left_of(op).shape.size() != 3)
      continue;
    std::optional<Attention> attention = AttentionMatcher(step, flow, at).match();
    if (attention && has_fused_kernel(step.header(), left_of(op), attention->mask.has_value()))
      found.push_back(std::move(*attention));
  }
  if (found.empty()) return {};
  return Finding{attention_edit(step, found), [found](EditableStep& edited) {
                   AttentionFuser fuser(edited);
                   for (const Attention& attention : found) fuser.fuse(attention);
                   std::move(fuser).finish();
                 }};
}

}  // namespace

Rule sdpa_rule() { return {.find = find_sdpa, .needs_gpu = false}; }

}  // namespace stepcast::advice
