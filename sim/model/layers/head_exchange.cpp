// Ulysses context parallelism [Jacobs et al. 2023, DeepSpeed-Ulysses]. Before attention, an
// all-to-all gives each rank all tokens for a subset of the heads, so attention sees complete
// sequences. A second all-to-all reverses the exchange afterwards.
//
// In the hierarchical variant, the all-to-all runs only within groups of neighboring ranks. Each
// group then holds two chunks of every sequence, and ring attention runs across the groups.
#include "sim/model/layers/heads.h"
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

/// Builds the all-to-all that converts between a token-sharded and a head-sharded tensor, with the
/// copies that pack and unpack its buffers. Each buffer has one block per peer. A block holds the
/// tokens of one rank, restricted to the heads of one rank.
class Swap {
 public:
  /// `sections` lists the widths of the tensor's column ranges, such as queries, keys and values.
  /// The heads of each range are sharded separately. If `in_attention` is set, the all-to-all runs
  /// within one Ulysses group (LocalShape::head_ranks ranks). Otherwise it runs among all
  /// context-parallel ranks.
  Swap(GraphBuilder& graph, std::string name, std::vector<std::int64_t> sections,
       bool in_attention = true)
      : graph_(graph),
        name_(std::move(name)),
        sections_(std::move(sections)),
        in_attention_(in_attention),
        members_(in_attention ? graph.shape().head_ranks : graph.shape().cp),
        batch_(graph.shape().batch),
        piece_(graph.shape().piece()) {
    for (const std::int64_t section : sections_) width_ += section;
  }

  TensorId to_heads(TensorId tokens) {
    return add(tokens, tokens_and_blocks(), heads_and_blocks());
  }
  TensorId to_tokens(TensorId heads) { return add(heads, heads_and_blocks(), tokens_and_blocks()); }

 private:
  struct Match {
    Layout here, in_block;
  };

  std::int64_t rows() const { return 2 * batch_ * piece_; }
  std::int64_t share() const { return width_ / members_; }

  /// Pairs each region of the token-sharded tensor with its location in the all-to-all buffer.
  /// Context parallelism gives each rank two chunks of every sequence, in zigzag order. The tensor
  /// stores the first chunks of all sequences, followed by their second chunks.
  std::vector<Match> tokens_and_blocks() const {
    if (members_ == 1) return {{Layout::dense(rows(), width_), Layout::dense(rows(), width_)}};
    std::vector<Match> matches;
    for (std::int64_t member = 0; member < members_; ++member) {
      std::int64_t first = 0;
      for (const std::int64_t section : sections_) {
        const std::int64_t part = section / members_;
        Layout block = Layout::columns_of(rows(), share(), first / members_, part);
        block.offset += member * rows() * share();
        matches.push_back({Layout::columns_of(rows(), width_, first + member * part, part), block});
        first += section;
      }
    }
    return matches;
  }

  /// Pairs each region of the head-sharded tensor with its location in the all-to-all buffer.
  /// Context parallelism gives each rank two chunks of every sequence, in zigzag order. The tensor
  /// stores each sequence contiguously: the ranks' first chunks in rank order, then their second
  /// chunks in reverse rank order.
  std::vector<Match> heads_and_blocks() const {
    std::vector<Match> matches;
    for (std::int64_t member = 0; member < members_; ++member)
      for (std::int64_t piece = 0; piece < 2; ++piece)
        for (std::int64_t sequence = 0; sequence < batch_; ++sequence) {
          const std::int64_t place = piece == 0 ? member : 2 * members_ - 1 - member;
          const std::int64_t row = (sequence * 2 * members_ + place) * piece_;
          const std::int64_t block = member * rows() + (piece * batch_ + sequence) * piece_;
          matches.push_back({Layout::dense(piece_, share(), row * share()),
                             Layout::dense(piece_, share(), block * share())});
        }
    return matches;
  }

  std::vector<OperandRef> copies(TensorId from, bool from_gradient, TensorId to, bool to_gradient,
                                 const std::vector<Match>& matches, bool into_blocks) const {
    std::vector<OperandRef> operands;
    const auto ref = [](TensorId id, bool of_gradient, const Layout& layout) {
      return of_gradient ? gradient(id, layout) : value(id, layout);
    };
    for (const auto& [here, in_block] : matches)
      operands.insert(operands.end(), {ref(from, from_gradient, into_blocks ? here : in_block),
                                       ref(to, to_gradient, into_blocks ? in_block : here)});
    return operands;
  }

  TensorId add(TensorId input, const std::vector<Match>& before, const std::vector<Match>& after) {
    const std::int64_t elements = rows() * width_;
    const TensorId output = graph_.activation(name_, elements);
    const auto copy = [&](std::vector<OperandRef> operands) {
      return graph_.streaming(KernelKind::kCopy, elements, 0, std::move(operands));
    };
    Operator op{.name = name_,
                .inputs = {input},
                .outputs = {output},
                .attention_core = in_attention_ && members_ > 1};
    if (members_ == 1) {  // a single rank needs only a local reordering
      const std::vector<Match>& order = before.size() > 1 ? before : after;
      const bool into_blocks = before.size() > 1;
      op.forward = {copy(copies(input, false, output, false, order, into_blocks))};
      op.backward = {copy(copies(output, true, input, true, order, !into_blocks))};
    } else {
      const TensorId sent = graph_.activation(name_ + ".sent", elements);
      const TensorId received = graph_.activation(name_ + ".received", elements);
      op.inner = {sent, received};
      op.forward = {copy(copies(input, false, sent, false, before, true)),
                    copy(copies(received, false, output, false, after, false))};
      op.backward = {copy(copies(output, true, sent, false, after, true)),
                     copy(copies(received, false, input, true, before, false))};
      for (const auto when : {SlotExchange::When::kAmidForward, SlotExchange::When::kAmidBackward})
        op.exchanges.push_back({.when = when,
                                .kind = CollectiveKind::kAllToAll,
                                .from = {sent},
                                .to = {received},
                                .over = members_ == graph_.shape().cp ? "context" : "context.heads",
                                .begin = 1,
                                .end = 1});
    }
    graph_.add(std::move(op));
    return output;
  }

  GraphBuilder& graph_;
  std::string name_;
  std::vector<std::int64_t> sections_;
  bool in_attention_;
  std::int64_t members_, batch_, piece_;
  std::int64_t width_ = 0;
};

/// Replicates the KV heads in `qkv` to a total of `count`, so that every rank of the all-to-all
/// gets one, as DeepSpeed and verl do. Updates `heads` and returns the new QKV tensor.
TensorId repeat_key_heads(GraphBuilder& graph, TensorId qkv, Heads& heads, std::int64_t count) {
  const Heads before = heads;
  heads.key = count;
  const std::int64_t rows = graph.shape().tokens(), queries = heads.query * heads.dim;
  const auto heads_from = [&](const Heads& of, std::int64_t first, std::int64_t side) {
    return Layout{.offset = first,
                  .rows = rows,
                  .columns = side,
                  .row_stride = of.projection(),
                  .inner = {.count = count, .stride = side},
                  .repeat = count / of.key};
  };
  const auto values_of = [&](const Heads& of) {
    return heads_from(of, queries + of.key * of.dim, of.value_dim);
  };
  return add_pieces(
      graph, "attention.repeated_keys", rows * heads.projection(),
      {{qkv, Layout::columns_of(rows, before.projection(), 0, queries),
        Layout::columns_of(rows, heads.projection(), 0, queries)},
       {qkv, heads_from(before, queries, heads.dim), heads_from(heads, queries, heads.dim)},
       {qkv, values_of(before), values_of(heads)}});
}

}  // namespace

TensorId add_swap_to_heads(GraphBuilder& graph, const std::string& name, TensorId input,
                           std::vector<std::int64_t> sections) {
  if (graph.shape().cp == 1) return input;
  return Swap(graph, name, std::move(sections), false).to_heads(input);
}

TensorId add_swap_to_tokens(GraphBuilder& graph, const std::string& name, TensorId input,
                            std::int64_t width) {
  if (graph.shape().cp == 1) return input;
  return Swap(graph, name, {width}, false).to_tokens(input);
}

TensorId add_exchanged_core(GraphBuilder& graph, TensorId qkv) {
  const LocalShape& shape = graph.shape();
  const std::int64_t groups = shape.cp / shape.head_ranks;
  Heads heads(graph);
  if (heads.key < shape.head_ranks) qkv = repeat_key_heads(graph, qkv, heads, shape.head_ranks);
  const std::int64_t results = heads.results_width();
  const std::vector<std::int64_t> sections = {heads.query * heads.dim, heads.key * heads.dim,
                                              heads.key * heads.value_dim};
  // Swap exchanges heads between ranks, and also makes each sequence contiguous. Skip it if neither
  // is needed: no heads are exchanged, and the batch has a single sequence.
  const bool swaps = shape.head_ranks > 1 || shape.batch > 1;
  if (swaps) qkv = Swap(graph, "attention.to_heads", sections).to_heads(qkv);
  heads.query /= shape.head_ranks;
  heads.key /= shape.head_ranks;
  heads.tokens = shape.seq_len / groups;
  const TensorId context =
      groups == 1 ? add_fused_core(graph, qkv, heads)
                  : add_ring_core(graph, qkv, heads,
                                  {.size = groups,
                                   .index = shape.cp_index / shape.head_ranks,
                                   .over = groups == shape.cp ? "context" : "context.ring"});
  return swaps ? Swap(graph, "attention.to_tokens", {results}).to_tokens(context) : context;
}

}  // namespace stepcast
