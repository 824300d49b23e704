#include "sim/model/layers/sparse_core.h"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>
#include <vector>

#include "sim/compute/mixer_work.h"
#include "sim/model/layers/attention_core.h"
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

/// The assumed maximum number of queries for which the sparse-attention indexer scores the keys at
/// a time. It bounds the size of the temporary score buffer.
constexpr std::int64_t kScoredQueries = 4096;

/// Accounts for a document mask by shrinking the query and key counts in `dims`. The returned sizes
/// have as many query-key pairs as remain unmasked.
SparseDims within_documents(const Heads& heads, SparseDims dims) {
  if (heads.document_share == 0) return dims;
  for (std::int64_t* const count : {&dims.queries, &dims.keys})
    *count = std::max<std::int64_t>(
        1, std::llround(static_cast<double>(*count) * std::sqrt(heads.document_share)));
  return dims;
}

/// Adds two tensor-parallel all-reduces: of the keys' gradient, and of `target`, the training
/// target of the indexer that selects the keys in sparse attention. Both tensors are sums over all
/// heads, and each rank has summed only its own heads. With sequence parallelism the keys' gradient
/// is skipped here, because add_all_gather() already reduce-scatters it.
void add_sums_over_heads(const LocalShape& shape, Operator& op, TensorId keys, TensorId target) {
  if (shape.tp == 1) return;
  using enum SlotExchange::When;
  if (target != kNoTensor)
    op.exchanges = {
        all_reduce_in_place(kAmidBackward, {target}, ReduceOp::kSum, op.backward.size())};
  if (!shape.splits_sequence())
    op.exchanges.push_back(all_reduce_in_place(kAfterBackward, {keys, true}));
}

/// Returns the kernel sizes for compressed keys, each of which represents `ratio` tokens. The
/// result has 1 / `ratio` as many query-key pairs as `pairs`.
SparseDims with_fewer_keys(SparseDims pairs, std::int64_t ratio) {
  pairs.batch *= ratio;
  pairs.queries = std::max<std::int64_t>(pairs.queries / ratio, 1);
  pairs.keys = std::max<std::int64_t>(pairs.keys / ratio, 1);
  return pairs;
}

/// Appends an indexer in plain PyTorch. It stores an fp32 score for each of its heads and each pair
/// of tokens, and its four operators move 24 bytes per score. It has no backward pass.
void add_dense_indexer(GraphBuilder& graph, const IndexInputs& index, std::int64_t keys) {
  const std::int64_t pairs = graph.shape().tokens() * keys;
  const std::int64_t elements = 4 * pairs * graph.model().indexer.heads;
  const TensorId scores = graph.activation("attention.index.scores", elements);
  const TensorId chosen = graph.mask("attention.index.chosen", pairs);
  Operator op{.name = "attention.index",
              .inputs = {index.queries, index.keys, index.weights},
              .outputs = {chosen},
              .attention_core = true};
  op.inner = {scores};
  std::vector<OperandRef> forward = {absent(), value(scores, Layout::dense(1, elements)), absent(),
                                     value(chosen, Layout::dense(1, pairs))},
                          backward;
  for (const TensorId input : op.inputs) {
    const Layout all =
        Layout::dense(1, graph.size_of(input).value() / size_of(graph.shape().storage()));
    backward.insert(backward.end(), {absent(), gradient(input, all)});
  }
  op.forward = {graph.streaming(KernelKind::kCopy, elements * 3 / 2, 0, std::move(forward))};
  op.backward = {graph.streaming(KernelKind::kCopy, 1, 0, std::move(backward))};
  graph.add(std::move(op));
}

/// Appends `core` as Transformers runs it: attention over all keys, of which a mask hides most.
TensorId add_masked_core(GraphBuilder& graph, const Heads& heads, const SparseCore& core) {
  const std::int64_t width = core.key_width;
  const std::int64_t keys =
      graph.size_of(core.keys).value() / size_of(graph.shape().storage()) / (heads.batch * width);
  const std::int64_t rows = heads.batch * keys, side = core.value_width;
  const TensorId values = add_pieces(
      graph, "attention.value", rows * side,
      {{core.keys, Layout::columns_of(rows, width, 0, side), Layout::dense(rows, side)}});
  if (core.index) add_dense_indexer(graph, *core.index, heads.tokens / core.tokens_per_key);
  const TensorId context = add_attention_core(
      graph, {.queries = {core.queries,
                          heads.per_head(heads.tokens, 0, heads.query * width, width, heads.query)},
              .keys = {core.keys, heads.per_head(keys, 0, width, width, 1)},
              .values = {values, heads.per_head(keys, 0, side, side, 1)},
              .batch = heads.batch,
              .heads = heads.query,
              .kv_heads = heads.query,
              .query_tokens = heads.tokens,
              .key_tokens = keys,
              .dim = width,
              .value_dim = side,
              .causal = true,
              .sinks = add_sinks(graph, heads)});
  // SDPA gets each head's keys and values after their up-projection, not the latent vectors.
  if (Operator& op = graph.last_operator();
      graph.kernel_form(KernelSite::kAttention) == KernelForm::kMasked)
    for (Kernel* const kernel : {&op.forward.front().kernel, &op.backward.front().kernel})
      std::tie(kernel->dims[5], kernel->dims[6]) = std::pair(heads.dim, heads.value_dim);
  return context;
}

}  // namespace

TensorId add_all_gather(GraphBuilder& graph, const std::string& name, TensorId input,
                        std::int64_t ranks, const char* over) {
  if (ranks == 1) return input;
  const std::int64_t elements = graph.size_of(input).value() / size_of(graph.shape().storage());
  const TensorId all = graph.activation(name, ranks * elements);
  using enum SlotExchange::When;
  using enum CollectiveKind;
  graph.add(
      {.name = name,
       .inputs = {input},
       .outputs = {all},
       .exchanges = {
           {.when = kAfterForward, .kind = kAllGather, .from = {input}, .to = {all}, .over = over},
           {.when = kAfterBackward,
            .kind = kReduceScatter,
            .from = {all, true},
            .to = {input, true},
            .over = over}}});
  return all;
}
TensorId add_head_linear(GraphBuilder& graph, const HeadLinear& layer) {
  const LocalShape& shape = graph.shape();
  const std::string& name = layer.name;
  const TensorId input = layer.input;
  const std::int64_t tokens = shape.tokens(), heads = layer.heads, rank = layer.columns;
  const std::int64_t in = layer.inputs, out = layer.outputs, passed = layer.passed;
  const auto of_heads = [&](std::int64_t first, std::int64_t count, std::int64_t side) {
    return Layout::columns_of(tokens, heads * side, heads * first, heads * count);
  };
  const WeightShape matrix =
      weight_shard({.rows = heads * in * out / rank, .columns = rank}, SplitAxis::kRows, shape.tp);
  const WeightId weight = graph.weight({.name = name + ".weight", .shape = matrix});
  const TensorId output = graph.activation(name, tokens * heads * (out + passed));
  const Layout x = of_heads(passed, in, in + passed), y = of_heads(passed, out, out + passed);
  using enum KernelKind;
  Operator op{
      .name = name, .inputs = {input}, .outputs = {output}, .saved = {input}, .weights = {weight}};
  op.projection = {.kind = Projection::Kind::kByHead,
                   .names = layer.names,
                   .continues_module = layer.continues_module};
  op.forward = {kernel_call(graph, kBatchedGemmForward, {tokens, out, in, heads},
                            {value(input, x), graph.held(weight), value(output, y)})};
  op.backward = {
      kernel_call(graph, kBatchedGemmBackward, {tokens, in, out, heads},
                  {gradient(output, y), graph.held(weight), gradient(input, x)}),
      kernel_call(graph, kBatchedGemmBackward, {in, out, tokens, heads},
                  {value(input, x), gradient(output, y), graph.gradient_of_weight(weight)})};
  if (passed > 0) {
    const Layout from = of_heads(0, passed, in + passed), to = of_heads(0, passed, out + passed);
    op.forward.push_back(
        graph.streaming(kCopy, to.elements(), 0, {value(input, from), value(output, to)}));
    op.backward.push_back(
        graph.streaming(kCopy, to.elements(), 0, {gradient(output, to), gradient(input, from)}));
  }
  graph.add(std::move(op));
  return output;
}

TensorId add_sparse_core(GraphBuilder& graph, const Heads& heads, const SparseCore& core) {
  if (graph.kernel_form(KernelSite::kAttention)) return add_masked_core(graph, heads, core);
  const LocalShape& shape = graph.shape();
  const std::int64_t tokens = shape.tokens(),
                     all_keys = std::max<std::int64_t>(shape.seq_len / core.tokens_per_key, 1);
  const std::int64_t chosen = std::min(core.most_chosen, all_keys);
  const TensorId output =
      graph.activation("attention.context", tokens * heads.query * core.value_width);
  const auto words = [&](const char* name, std::int64_t count) {
    return graph.tensor(name, count, Dtype::kFp32);
  };
  const TensorId log_sum = words("attention.log_sum", tokens * heads.query);
  // `indices` holds the keys that the sparse-attention indexer selected for each query. A layer
  // without an indexer has no such tensor, so its keys fill that kernel operand as a placeholder.
  const TensorId indices =
      core.index ? words("attention.index.chosen", tokens * chosen) : core.keys;
  Operator op{.name = "attention.core",
              .inputs = {core.queries, core.keys},
              .outputs = {output, log_sum},
              .weights = add_sinks(graph, heads),
              .attention_core = true};
  const TensorId target = words("attention.index.target", core.index ? tokens * chosen : 1);
  op.inner = {target};
  TensorId scores = kNoTensor;
  if (const auto& index = core.index) {
    scores = words("attention.index.scores", std::min(shape.piece(), kScoredQueries) * all_keys);
    op.inputs.insert(op.inputs.end(), {index->queries, index->keys, index->weights});
    op.inner.insert(op.inner.begin(), scores);
    op.outputs.push_back(indices);
  }
  op.saved = op.inputs;
  op.saved.insert(op.saved.end(), op.outputs.begin(), op.outputs.end());
  // Returns an operand that covers all of `tensor`. Exact layouts are unnecessary, because these
  // kernels are only simulated and never executed.
  const auto of = [&](TensorId tensor) {
    const bool is_fp32 = tensor == log_sum || (core.index && tensor == indices) ||
                         tensor == target || tensor == scores;
    return value(tensor, Layout::dense(1, graph.size_of(tensor).value() /
                                              size_of(is_fp32 ? Dtype::kFp32 : shape.storage())));
  };
  const auto d = [&](TensorId tensor) { return gradient(tensor, of(tensor).layout); };
  const auto call = [&](KernelKind kind, const SparseDims& dims, std::vector<OperandRef> operands) {
    return kernel_call(graph, kind, to_dims(dims), std::move(operands));
  };
  using enum KernelKind;
  std::vector<KernelCall> index_loss;
  for (const std::int64_t first : shape.first_tokens()) {
    const SparseDims pairs{shape.batch, shape.piece(), first + shape.piece(), chosen};
    if (const auto& index = core.index) {
      const SparseDims choice = with_fewer_keys(pairs, core.tokens_per_key);
      SparseDims scoring = choice;
      scoring.heads = graph.model().indexer.heads;
      scoring.head_dim = graph.model().indexer.head_dim;
      op.forward.push_back(
          call(kIndexScoresForward, within_documents(heads, scoring),
               {of(index->queries), of(index->keys), of(index->weights), of(scores)}));
      op.forward.push_back(
          call(kChooseKeys, within_documents(heads, choice), {of(scores), of(indices)}));
      index_loss.push_back(
          call(kIndexScoresBackward, scoring,
               {of(index->queries), of(index->keys), of(index->weights), of(indices), of(target),
                d(index->queries), d(index->keys), d(index->weights)}));
    }
    SparseDims attention = pairs;
    attention.chosen = core.window + std::min(chosen, pairs.keys / core.tokens_per_key);
    attention.heads = heads.query;
    attention.head_dim = core.key_width;
    attention.value_dim = core.value_width;
    op.forward.push_back(
        call(kSparseAttentionForward, attention,
             {of(core.queries), of(core.keys), of(indices), of(output), of(log_sum)}));
    op.backward.push_back(
        call(kSparseAttentionBackward, attention,
             {of(core.queries), of(core.keys), of(indices), of(output), of(log_sum), d(output),
              d(core.queries), d(core.keys), of(target)}));
  }
  add_sums_over_heads(shape, op, core.keys, core.index ? target : kNoTensor);
  op.backward.insert(op.backward.end(), index_loss.begin(), index_loss.end());
  graph.add(std::move(op));
  return output;
}

}  // namespace stepcast
