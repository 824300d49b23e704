// From the residual stream to the loss: final norm, BERT's extra heads, logits, cross entropy.
#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/model/layers/layers.h"
#include "sim/model/layers/preference_loss.h"

namespace stepcast {
namespace {

/// BERT's next-sentence head: a dense layer on the first token of each sequence and a classifier
/// with two classes, both whole on every rank. Its loss is not followed further: it is a few
/// numbers.
void add_sentence_head(GraphBuilder& graph, TensorId hidden_states) {
  const std::int64_t hidden = graph.model().hidden_size, batch = graph.shape().batch;
  using enum KernelKind;
  Operator op{.name = "head.pooler", .inputs = {hidden_states}};
  const auto weight = [&](const char* name, std::int64_t rows, std::int64_t columns) {
    op.weights.push_back(graph.weight({.name = name, .shape = {.rows = rows, .columns = columns}}));
  };
  weight("head.pooler.weight", hidden, hidden);
  weight("head.pooler.bias", 1, hidden);
  if (graph.model().nsp_head) {
    weight("head.classifier.weight", 2, hidden);
    weight("head.classifier.bias", 1, 2);
  }
  const TensorId pooled = graph.activation("head.pooled", batch * hidden);
  op.outputs = {pooled};
  op.saved = {hidden_states, pooled};
  const Layout first{.rows = batch,
                     .columns = hidden,
                     .row_stride = graph.shape().local_tokens() / batch * hidden};
  const Layout out = Layout::dense(batch, hidden);
  const OperandRef matrix = graph.held(op.weights.front());
  op.forward = {
      kernel_call(graph, kGemmForward, {batch, hidden, hidden, 1},
                  {value(hidden_states, first), matrix, absent(), value(pooled, out), absent()})};
  op.backward = {kernel_call(graph, kGemmDgrad, {batch, hidden, hidden, 1},
                             {gradient(pooled, out), matrix, gradient(hidden_states, first)})};
  op.wgrad = {kernel_call(graph, kGemmWgrad, {hidden, hidden, batch, 1},
                          {value(hidden_states, first), gradient(pooled, out),
                           graph.gradient_of_weight(op.weights.front()), absent()})};
  graph.add(std::move(op));
}

/// BERT's masked-language head before the logits: dense, GELU, norm, whole on every rank.
TensorId add_masked_language_head(GraphBuilder& graph, TensorId input) {
  const std::int64_t hidden = graph.model().hidden_size, tokens = graph.shape().local_tokens();
  const TensorId dense = graph.linear({.name = "head.dense",
                                       .input = input,
                                       .rows = tokens,
                                       .inputs = hidden,
                                       .outputs = hidden,
                                       .bias = true});
  const TensorId activated =
      add_elementwise(graph, "head.activation", dense, Layout::dense(tokens, hidden),
                      KernelArguments::Function::kGelu);
  return add_norm(graph, "head.norm", activated);
}

/// Gathers the hidden states of the masked tokens, and computes logits and loss for those only.
/// Each rank keeps at least one token.
void add_logits_of_masked_tokens(GraphBuilder& graph, TensorId hidden_states) {
  LocalShape shape = graph.shape();
  const double masked =
      graph.model().masked_token_fraction * static_cast<double>(shape.local_tokens());
  const std::int64_t rows = std::max<std::int64_t>(std::llround(masked), 1);
  const Layout kept = Layout::dense(rows, graph.model().hidden_size);
  const TensorId gathered = add_copy(graph, "head.masked_tokens", hidden_states, kept);
  shape.seq_len = rows * (shape.splits_sequence() ? shape.tp : 1);
  shape.batch = shape.cp = 1;
  const GraphBuilder::Scope scope(graph, graph.model(), shape);
  add_logits_and_loss(graph, gathered);
}

/// The cast of the logits as an operator of its own.
TensorId add_cast_to_fp32(GraphBuilder& graph, TensorId logits, std::int64_t elements,
                          Dtype gradient_dtype) {
  const TensorId output = graph.tensor("head.fp32_logits", elements, Dtype::kFp32, gradient_dtype);
  const Layout all = Layout::dense(1, elements);
  graph.add({.name = "head.cast",
             .inputs = {logits},
             .outputs = {output},
             .forward = {graph.streaming(KernelKind::kCopy, elements, 0,
                                         {value(logits, all), value(output, all)})},
             .backward = {graph.streaming(KernelKind::kCopy, elements, 0,
                                          {gradient(output, all), gradient(logits, all)})}});
  return output;
}

/// Adds the unfused tanh that bounds the logits. It saves its result.
TensorId add_softcap(GraphBuilder& graph, TensorId logits, std::int64_t elements) {
  return add_elementwise(graph, "head.softcap", logits, Layout::dense(1, elements),
                         KernelArguments::Function::kGelu, /*saves_output=*/true);
}

bool is_trl_dpo(const LocalShape& shape) {
  return shape.traits.trl_dpo && shape.preference.role != Preference::Role::kNone &&
         !shape.traits.fused_loss;
}

/// Returns the loss's description. TRL's DPO computes in the dtype of the logits that the model
/// returns. It has no nll_loss, but as many tensors: the gradients of a logsumexp and of a gather.
const LossDescription& loss_of(const LocalShape& shape) {
  const bool is_narrow =
      is_trl_dpo(shape) && !shape.returns_fp32_logits && !shape.traits.dpo_casts_logits;
  return description_of(is_narrow ? shape.traits.fused_loss_form : shape.loss);
}

/// DPO trainers run the reference model while they hold the policy's logits, whereas the program
/// runs it first. Adds the memory that their forward pass needs beyond the logits and the fp32
/// probabilities of the loss `op`. At its peak, that pass holds:
/// - TRL in fp32: the logits of both models, and the copy from which it computes the entropy.
/// - TRL in 16 bits: these three and the policy's log-probabilities, or 8 bytes per logit.
/// - LLaMA-Factory: the fp32 logits and log-probabilities of both models, and the contiguous copy
///   that log_softmax makes of the reference's shifted logits.
void add_reference_logits(GraphBuilder& graph, Operator& op, std::int64_t logits) {
  const LocalShape& shape = graph.shape();
  const Tensor copy{"head.reference_logits", logits * (shape.traits.dpo_casts_logits ? 3 : 1),
                    loss_of(shape).casts() ? Dtype::kFp32 : shape.storage()};
  op.forward.insert(op.forward.begin(), fill_temporary(graph, op, copy, 1));
}

/// Adds the copies of the `saved` tensor that the loss `op` makes, and their kernels. The backward
/// pass of DTensor's loss_parallel needs one more than nll_loss does.
void add_copies(GraphBuilder& graph, Operator& op, TensorId saved) {
  const LocalShape& shape = graph.shape();
  const LossDescription& form = loss_of(shape);
  const std::int64_t elements = graph.at(saved).elements;
  const Dtype dtype = graph.at(saved).dtype;
  const Layout all = Layout::dense(1, elements);
  const auto prepend = [](std::vector<KernelCall>& calls, KernelCall call) {
    calls.insert(calls.begin(), std::move(call));
  };
  if (form.saves == LossDescription::kCopy) {
    prepend(op.forward, graph.streaming(KernelKind::kCopy, elements, 0,
                                        {value(op.inputs[0], all), value(saved, all)}));
    op.backward.push_back(graph.streaming(KernelKind::kCopy, elements, 0,
                                          {value(saved, all), gradient(op.inputs[0], all)}));
  }
  if (form.forward_copies > 0)
    prepend(
        op.forward,
        fill_temporary(graph, op, {"head.loss.copy", elements * form.forward_copies, dtype}, 1));
  if (form.backward_copies == 0) return;
  const std::int64_t filled =
      elements * (form.backward_copies + (shape.tp > 1 && shape.traits.dtensor ? 1 : 0));
  prepend(op.backward,
          fill_temporary(graph, op, {"head.log_probabilities.gradient", filled, dtype}, filled));
}

/// Transformers until 4.48 copies the logits to drop their last position. Its published peaks hold
/// 2 more bytes per logit than those of later versions: 14 with the eager loss, 8 with a fused one.
void add_shifted_logits(GraphBuilder& graph, Operator& op, std::int64_t logits) {
  const TensorId copy = graph.activation("head.shifted_logits", logits);
  op.outputs.push_back(copy);
  op.saved.push_back(copy);
  op.forward.insert(op.forward.begin(),
                    graph.streaming(KernelKind::kCopy, logits, 0,
                                    {absent(), value(copy, Layout::dense(1, logits))}));
}

/// Three all-reduces of one fp32 value per token: the largest logit, the target's logit, and the
/// sum of exponentials (Megatron-LM's vocabulary-parallel cross entropy).
std::vector<SlotExchange> exchanges_of_loss(TensorId row_maximum, TensorId targets, TensorId sums) {
  using enum SlotExchange::When;
  return {all_reduce_in_place(kBeforeForward, {row_maximum}, ReduceOp::kMax),
          all_reduce_in_place(kAfterForward, {targets}),
          all_reduce_in_place(kAfterForward, {sums})};
}

/// Returns the kernel that takes a teacher's stored probabilities off the student's, which makes
/// the cross entropy's gradient that of the divergence. Each rank gets all stored logits, in 32
/// bits, and finds its share of them among its columns.
KernelCall subtract_stored_logits(const LocalShape& shape, TensorId probabilities,
                                  std::int64_t elements) {
  const std::int64_t stored = shape.tokens() * shape.distillation.stored_logits;
  const std::int64_t own = std::max<std::int64_t>(stored / shape.tp, 1);
  const auto labels_up_to = [&](std::int64_t end) {
    return OperandRef{.source = OperandRef::Source::kLabels,
                      .layout = Layout::dense(1, own, end - own)};
  };
  return {
      .kernel = {.kind = KernelKind::kAddSparse, .dtype = Dtype::kFp32, .dims = {elements, own}},
      .operands = {labels_up_to(stored), labels_up_to(2 * stored),
                   value(probabilities, Layout::dense(1, elements))}};
}

/// All-gathers the logits, so that every tensor-parallel rank computes the entire loss.
void add_loss_of_gathered(GraphBuilder& graph, TensorId logits) {
  LocalShape shape = graph.shape();
  const std::int64_t elements = shape.tokens() * shape.padded_vocab;
  const TensorId gathered = graph.activation("head.gathered_logits", elements);
  const Layout own = Layout::dense(1, elements / shape.tp);
  graph.add({.name = "head.gather",
             .inputs = {logits},
             .outputs = {gathered},
             .exchanges = {{.when = SlotExchange::When::kAfterForward,
                            .kind = CollectiveKind::kAllGather,
                            .from = {logits},
                            .to = {gathered}}},
             .backward = {graph.streaming(KernelKind::kCopy, own.elements(), 0,
                                          {gradient(gathered, own), gradient(logits, own)})}});
  shape.tp = 1;
  const GraphBuilder::Scope scope(graph, graph.model(), shape);
  add_loss(graph, gathered, kNoTensor);
}

void add_loss_of_all_logits(GraphBuilder& graph, TensorId hidden_states) {
  const LocalShape& shape = graph.shape();
  const bool is_taught = shape.distillation.role == Distillation::Role::kStudent;
  const Logits logits = add_logits(graph, hidden_states, is_taught);
  if (is_taught) return add_divergence(graph, logits);
  if (loss_of(shape).keeps == LossDescription::kLogits &&
      shape.preference.role != Preference::Role::kReference)
    graph.last_operator().saved.push_back(logits.all);
  if (shape.tp > 1 && !shape.traits.loss_parallel) return add_loss_of_gathered(graph, logits.all);
  add_loss(graph, logits.all, logits.row_maximum);
}

TensorId add_before_logits(GraphBuilder& graph, TensorId input) {
  const Model& model = graph.model();
  const TensorId hidden_states =
      model.final_norm ? add_norm(graph, "head.final_norm", input) : input;
  if (model.pooler) add_sentence_head(graph, hidden_states);
  return model.mlm_head ? add_masked_language_head(graph, hidden_states) : hidden_states;
}

}  // namespace

KernelCall fill_temporary(GraphBuilder& graph, Operator& op, Tensor temporary,
                          std::int64_t written) {
  op.inner.push_back(graph.tensor(std::move(temporary.name), temporary.elements, temporary.dtype));
  return graph.streaming(KernelKind::kCopy, written, 0,
                         {absent(), value(op.inner.back(), Layout::dense(1, written))});
}

/// The tensors of the logits' size are those of the loss's description (losses.h).
/// The statistics are 8 bytes per token, and with a split vocabulary 4 more for each row's maximum,
/// which the product that makes the logits leaves behind (`row_maximum`; kNoTensor: the loss finds
/// it itself).
void add_loss(GraphBuilder& graph, TensorId logits, TensorId row_maximum) {
  const LocalShape& shape = graph.shape();
  const std::int64_t tokens = shape.tokens(), columns = shape.padded_vocab / shape.tp;
  const bool split = shape.tp > 1;
  const LossDescription& form = loss_of(shape);
  const bool is_eager = form.backward_copies > 0,
             overwrites = form.saves == LossDescription::kOverwrites;
  graph.at(logits).leaves_hole = is_eager && form.casts() && shape.storage() != Dtype::kFp32;
  graph.at(logits).gradient_in_place = overwrites;
  if ((form.kind == Loss::kPlain || is_eager) && graph.model().logit_softcapping)
    logits = add_softcap(graph, logits, tokens * columns);
  if (form.casts())
    logits = add_cast_to_fp32(graph, logits, tokens * columns,
                              is_eager ? Dtype::kFp32 : shape.storage());
  const Dtype dtype = form.saves == LossDescription::kNarrow ? shape.storage() : Dtype::kFp32;
  const TensorId probabilities =
      overwrites ? logits : graph.tensor("head.probabilities", tokens * columns, dtype);
  const TensorId sums = graph.tensor("head.loss.sums", tokens, Dtype::kFp32);
  const TensorId targets = graph.tensor("head.loss.targets", tokens, Dtype::kFp32);
  Operator op{.name = "head.loss",
              .inputs = {logits},
              .outputs = {probabilities, sums, targets},
              .saved = {probabilities, sums, targets}};
  if (overwrites) op.outputs = {sums, targets};
  if (form.keeps == LossDescription::kCast) op.saved.push_back(logits);
  if (split) {
    op.constants = {row_maximum};
    op.exchanges = exchanges_of_loss(row_maximum, targets, sums);
  }
  OperandRef bias = absent(), bias_gradient = absent();
  if (graph.model().mlm_head || graph.model().logits_bias) {
    op.weights = {add_vocabulary_bias(graph, columns)};
    bias = graph.held(op.weights.front());
    bias_gradient = graph.gradient_of_weight(op.weights.front());
  }
  const Layout all = Layout::dense(tokens, columns), row = Layout::dense(1, tokens);
  const OperandRef labels{.source = OperandRef::Source::kLabels, .layout = row};
  const OperandRef loss{.source = OperandRef::Source::kLoss, .layout = Layout::dense(1, 1)};
  const KernelArguments arguments{.scale = shape.loss_scale, .words = graph.model().vocab_size};
  op.forward = {
      graph.streaming(KernelKind::kCrossEntropyForward, tokens, columns,
                      {value(logits, all), bias, labels, split ? value(row_maximum, row) : absent(),
                       value(probabilities, all), value(sums, row), value(targets, row)},
                      arguments)};
  op.backward = {graph.streaming(KernelKind::kCrossEntropyBackward, tokens, columns,
                                 {value(probabilities, all), value(sums, row), value(targets, row),
                                  labels, gradient(logits, all), bias_gradient, loss},
                                 arguments)};
  op.forward.front().needs_index = op.backward.front().needs_index = split;
  if (shape.preference.role == Preference::Role::kPolicy)
    PreferenceLoss(graph, op, tokens).replace_cross_entropy(0);
  if (shape.preference.role == Preference::Role::kReference)
    for (const TensorId tensor : {sums, targets}) graph.leave(tensor);
  add_copies(graph, op, probabilities);
  if (is_trl_dpo(shape) && shape.preference.runs_reference)
    add_reference_logits(graph, op, tokens * columns);
  if (shape.traits.shifted_logits) add_shifted_logits(graph, op, tokens * columns);
  if (shape.distillation.stored_logits > 0)
    op.backward.insert(op.backward.begin(),
                       subtract_stored_logits(shape, probabilities, tokens * columns));
  graph.add(std::move(op));
}

WeightId add_vocabulary_bias(GraphBuilder& graph, std::int64_t columns) {
  const WeightShape shape = weight_shard({.columns = columns, .initial = Initial::kZeros},
                                         SplitAxis::kColumns, graph.shape().tp);
  return graph.weight({.name = "head.vocabulary.bias", .shape = shape});
}

Logits add_logits(GraphBuilder& graph, TensorId hidden_states, bool row_maximum) {
  const Model& model = graph.model();
  const LocalShape& shape = graph.shape();
  const bool tied = model.tied_embeddings;
  row_maximum |= shape.tp > 1;
  const TensorId logits =
      graph.linear({.name = "head.logits",
                    .split = SplitAxis::kRows,
                    .input = hidden_states,
                    .rows = shape.tokens(),
                    .inputs = model.hidden_size,
                    .outputs = shape.padded_vocab / shape.tp,
                    .bias = false,
                    .home = tied ? WeightHome::kWordEmbedding : WeightHome::kGraph,
                    .weight_name = tied ? "word_embedding.weight" : "",
                    .row_maximum = row_maximum,
                    .projection = Projection::Kind::kLogits});
  return {.all = logits, .row_maximum = row_maximum ? graph.last_output() : kNoTensor};
}

void add_logits_and_loss(GraphBuilder& graph, TensorId hidden_states) {
  const TensorId first = graph.num_tensors();
  graph.shape().chunks_loss() ? add_chunked_loss(graph, hidden_states)
                              : add_loss_of_all_logits(graph, hidden_states);
  for (TensorId t = first; t < graph.num_tensors(); ++t) graph.at(t).of_loss = true;
}

void add_lm_head(GraphBuilder& graph, TensorId input) {
  if (graph.model().num_labels > 0) {
    Model scorer = graph.model();
    LocalShape shape = graph.shape();
    scorer.vocab_size = std::exchange(scorer.num_labels, 0);
    shape.padded_vocab = padded_vocabulary(scorer.vocab_size, 1, shape.tp);
    const GraphBuilder::Scope scope(graph, scorer, shape);
    return add_lm_head(graph, input);
  }
  const Distillation& distillation = graph.shape().distillation;
  const bool teaches = distillation.role == Distillation::Role::kTeacher;
  // This loss comes first, so that its gradient is added to one that ranks have summed up already.
  if (distillation.hidden_weight > 0)
    teaches ? graph.leave(input) : add_error_of_states(graph, input);
  const TensorId hidden_states = add_before_logits(graph, input);
  if (teaches) {
    const Logits logits = add_logits(graph, hidden_states, true);
    graph.leave(logits.all);
    graph.leave(logits.row_maximum);
  } else if (graph.model().masked_token_fraction < 1) {
    add_logits_of_masked_tokens(graph, hidden_states);
  } else {
    add_logits_and_loss(graph, hidden_states);
  }
}

}  // namespace stepcast
