// Ring attention: keys and values circulate among the context-parallel ranks [Liu et al. 2023;
// Transformer Engine's p2p]. A rank attends first to its own keys, then to the previous rank's, and
// so on. Each step's transfer overlaps with its attention kernel.
//
// Each rank holds two chunks ("pieces") of every sequence, which balances the work under a causal
// mask. If the keys come from a lower rank, both local query chunks attend to the first key chunk.
// If they come from a higher rank, only the second query chunk attends to both key chunks.
//
// In the backward pass the keys circulate again. Their accumulated gradients follow one step later
// and end at the rank that owns the keys, which doubles the traffic. The forward pass saves the
// first keys that it receives, and the backward ring starts with them. Transformer Engine instead
// saves the last keys and reverses the ring's direction.
//
// PyTorch's context_parallel saves no received keys, and circulates the gradients in fp32. It can
// all-gather the keys in each pass instead of circulating them, and then runs the same steps.
#include "sim/model/layers/heads.h"
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

using When = SlotExchange::When;

/// The memory traffic of three operations in PyTorch's eager ring attention, as multiples of one
/// addition of 16-bit tensors (6 bytes per element).
///
/// kEagerMerge: merging a partial output casts it to fp32, subtracts twice, multiplies and
/// concatenates, which moves 42 bytes per element.
/// kEagerQuerySum: the query gradient is accumulated in fp32, and concatenated in half of the ring
/// steps, which moves 12 to 18 bytes per element.
/// kEagerKeySum: the key gradient is accumulated, concatenated twice and copied to the send buffer,
/// which moves 30 bytes per element.
constexpr std::int64_t kEagerMerge = 7, kEagerQuerySum = 3, kEagerKeySum = 5;

class RingCore {
 public:
  RingCore(GraphBuilder& graph, TensorId qkv, const Heads& heads, const RingPlace& ring)
      : graph_(graph),
        heads_(heads),
        ring_(ring),
        piece_(heads.tokens / 2),
        rows_(heads.batch * heads.tokens),
        width_(heads.keys_width()),
        causal_(graph.model().causal) {
    op_ = {.name = "attention.core",
           .inputs = {qkv},
           .weights = add_sinks(graph, heads),
           .attention_core = true};
    context_ = graph.activation("attention.context", rows_ * heads.results_width());
    log_sum_ = graph.tensor("attention.log_sum", rows_ * heads.query, Dtype::kFp32);
  }

  TensorId add() {
    write_forward();
    is_eager() ? write_eager_backward() : write_backward();
    op_.outputs = {context_, log_sum_};
    op_.saved = {op_.inputs.front(), context_, log_sum_};
    if (is_eager() || graph_.shape().traits.ring_saves_one_block) {
      op_.inner.push_back(kept_);
    } else {
      op_.outputs.push_back(kept_);
      op_.saved.push_back(kept_);
    }
    graph_.add(std::move(op_));
    return context_;
  }

 private:
  /// The query and key chunks that take part in one step of the ring.
  struct Seen {
    std::int64_t rank = 0;  ///< the owner of the keys
    /// Whether the first of this rank's two query chunks is used. The second always is.
    bool first_queries = true;
    /// Whether the second of the two key chunks is used. The first always is.
    bool second_keys = true;
    bool masked = false;  ///< the keys are this rank's own, so the causal mask applies
  };
  Seen seen_of(std::int64_t rank) const {
    if (!causal_) return {.rank = rank};
    if (rank == ring_.index) return {.rank = rank, .masked = true};
    const bool before = rank < ring_.index;
    return {.rank = rank, .first_queries = before, .second_keys = !before};
  }
  std::int64_t rank_before(std::int64_t steps) const {
    return (ring_.index - steps % ring_.size + ring_.size) % ring_.size;
  }
  std::int64_t queries(const Seen& seen) const { return (seen.first_queries ? 2 : 1) * piece_; }
  std::int64_t keys(const Seen& seen) const { return (seen.second_keys ? 2 : 1) * piece_; }

  bool gathers() const { return graph_.shape().gathers_keys; }
  bool is_eager() const { return graph_.shape().traits.eager_ring; }
  std::int64_t if_eager(std::int64_t factor) const { return is_eager() ? factor : 1; }

  /// Creates a temporary tensor that only this operator uses.
  TensorId inner(const std::string& name, std::int64_t elements) {
    op_.inner.push_back(graph_.activation(name, elements));
    return op_.inner.back();
  }
  TensorId inner_keys(const std::string& name) { return inner(name, rows_ * width_); }

  // ---- Tensor layouts: this rank's two chunks of each sequence are stored consecutively ----

  /// Returns the layout of the query rows that take part in the ring step `seen`. The tensor has
  /// `held` tokens per sequence, `width` columns in total and `side` columns per head.
  Layout of_heads(const Seen& seen, std::int64_t width, std::int64_t held,
                  std::int64_t side) const {
    Layout layout =
        heads_.per_head(held, (held - queries(seen)) * width, width, side, heads_.query);
    layout.rows = queries(seen);
    return layout;
  }
  Layout of_queries(const Seen& seen, std::int64_t width) const {
    return of_heads(seen, width, heads_.tokens, heads_.dim);
  }
  Layout of_results(const Seen& seen, std::int64_t held) const {
    return of_heads(seen, heads_.results_width(), held, heads_.value_dim);
  }
  /// Returns the layout of the keys or of the values, in a tensor whose rows hold keys followed by
  /// values.
  Layout of_keys(const Seen& seen, bool values) const {
    Layout layout = heads_.keys_or_values(heads_.tokens, values);
    layout.rows = keys(seen);
    return layout;
  }
  /// Returns the keys or the values of `seen` in `held`, which may have those of all ranks.
  OperandRef keys_in(TensorId held, const Seen& seen, bool values) const {
    Layout layout = of_keys(seen, values);
    if (gathers() && seen.rank != ring_.index) layout.offset += seen.rank * rows_ * width_;
    return value(held, layout);
  }
  Layout of_sums(const Seen& seen) const {
    return Layout::dense(heads_.batch * heads_.query, queries(seen));
  }
  /// Returns the layout of one chunk of one sequence, restricted to `columns` columns starting at
  /// `first`.
  Layout piece_of(std::int64_t sequence, std::int64_t piece, std::int64_t width, std::int64_t first,
                  std::int64_t columns) const {
    Layout layout = Layout::columns_of(piece_, width, first, columns);
    layout.offset += (sequence * heads_.tokens + piece * piece_) * width;
    return layout;
  }
  Layout packed_keys() const {
    return Layout::columns_of(rows_, heads_.projection(), heads_.query * heads_.dim, width_);
  }
  Layout all_keys() const { return Layout::dense(rows_, width_); }

  Kernel attention(KernelKind kind, const Seen& seen) const {
    return {.kind = kind,
            .dtype = graph_.shape().storage(),
            .causal = seen.masked,
            .dims = heads_.attention(queries(seen), keys(seen))};
  }

  // ---- forward ----

  void write_forward() {
    const TensorId qkv = op_.inputs.front();
    TensorId held = inner_keys("attention.keys.own");
    op_.forward = {graph_.streaming(KernelKind::kCopy, rows_ * width_, 0,
                                    {value(qkv, packed_keys()), value(held, all_keys())})};
    std::vector<KernelCall> merges;
    for (std::int64_t step = 0; step < ring_.size; ++step) {
      const auto at = static_cast<std::uint32_t>(op_.forward.size());
      TensorId next = kNoTensor;
      if (gathers()) {
        if (step == 0) kept_ = gather(When::kAmidForward, at, held, "attention.keys.gathered");
        next = kept_;
      } else if (step + 1 < ring_.size) {
        const std::string name = "attention.keys.step" + std::to_string(step + 1);
        next = step == 0 ? kept_ = graph_.activation(name, rows_ * width_) : inner_keys(name);
        op_.exchanges.push_back(message(When::kAmidForward, at, at + 1, held, next));
      }
      attend(step, held, merges);
      held = next;
    }
    op_.forward.insert(op_.forward.end(), merges.begin(), merges.end());
  }

  SlotExchange message(When when, std::uint32_t begin, std::uint32_t end, TensorId from,
                       TensorId to) const {
    return {.when = when,
            .kind = CollectiveKind::kSendRecv,
            .from = {from},
            .to = {to},
            .over = ring_.over,
            .begin = begin,
            .end = end};
  }

  /// All-gathers `own` beside the kernel with the index `at`, and returns the result.
  TensorId gather(When when, std::uint32_t at, TensorId own, const std::string& name) {
    const TensorId all = graph_.activation(name, ring_.size * rows_ * width_);
    op_.exchanges.push_back(message(when, at, at + 1, own, all));
    op_.exchanges.back().kind = CollectiveKind::kAllGather;
    return all;
  }

  /// Appends the attention of one ring step. The first step writes the output directly; later steps
  /// write partial outputs that are merged at the end.
  void attend(std::int64_t step, TensorId keys, std::vector<KernelCall>& merges) {
    const Seen seen = seen_of(rank_before(step));
    TensorId result = context_, sums = log_sum_;
    if (step > 0) {
      const std::string name = "attention.context.step" + std::to_string(step);
      const std::int64_t rows = heads_.batch * queries(seen);
      result = inner(name, rows * heads_.results_width());
      sums = graph_.tensor(name + ".log_sum", rows * heads_.query, Dtype::kFp32);
      op_.inner.push_back(sums);
    }
    const Layout own = of_results(seen, queries(seen));
    op_.forward.push_back(
        {.kernel = attention(KernelKind::kFlashAttentionForward, seen),
         .operands = {value(op_.inputs.front(), of_queries(seen, heads_.projection())),
                      keys_in(keys, seen, false), keys_in(keys, seen, true), value(result, own),
                      value(sums, of_sums(seen))},
         .arguments = {.scale = heads_.scale()}});
    if (step == 0) return;
    OperandRef to = value(context_, of_results(seen, heads_.tokens));
    OperandRef to_sums =
        value(log_sum_, Layout::columns_of(heads_.batch * heads_.query, heads_.tokens,
                                           heads_.tokens - queries(seen), queries(seen)));
    to.add = to_sums.add = true;
    merges.push_back(graph_.streaming(
        KernelKind::kAddGradient, if_eager(kEagerMerge) * own.elements() + of_sums(seen).elements(),
        0, {value(result, own), to, value(sums, of_sums(seen)), to_sums},
        {.merges_attention = true}));
  }

  // ---- backward ----

  void begin_backward() {
    query_gradient_ = inner("attention.queries.step_gradient", rows_ * heads_.query * heads_.dim);
    key_gradient_ = inner_keys("attention.keys.step_gradient");
    second_sums_ = copy_second_sums();
  }

  /// Begins with this rank's own keys, so their gradients return after a full circle
  /// (_templated_ring_attention_backward).
  void write_eager_backward() {
    const auto now = [&] { return static_cast<std::uint32_t>(op_.backward.size()); };
    const auto copy = [&](const OperandRef& from, const OperandRef& to) {
      op_.backward.push_back(graph_.streaming(KernelKind::kCopy, rows_ * width_, 0, {from, to}));
    };
    begin_backward();
    const TensorId qkv = op_.inputs.front();
    TensorId held = inner_keys("attention.keys.own_again");
    copy(value(qkv, packed_keys()), value(held, all_keys()));
    const std::string name = "attention.keys.received_again";
    TensorId next = gathers() ? gather(When::kAmidBackward, now(), held, name)
                              : graph_.activation(name, rows_ * width_);
    TensorId sum = graph_.tensor("attention.keys.ring0.gradient", rows_ * width_, Dtype::kFp32);
    TensorId sent = graph_.tensor("attention.keys.ring1.gradient", rows_ * width_, Dtype::kFp32);
    op_.inner.insert(op_.inner.end(), {next, sum, sent});
    for (std::int64_t step = 0; step < ring_.size; ++step) {
      const std::uint32_t begin = now();
      const Seen seen = seen_of(rank_before(step));
      find_gradients(seen, held);
      if (step > 0) op_.exchanges.push_back(message(When::kAmidBackward, begin, now(), sent, sum));
      if (!gathers() && step + 1 < ring_.size)
        op_.exchanges.push_back(message(When::kAmidBackward, begin, now(), held, next));
      add_key_gradient(seen, sum, step == 0);
      std::swap(sum, sent);
      if (!gathers() || step == 0) std::swap(held, next);
    }
    op_.exchanges.push_back(message(When::kAmidBackward, now(), now(), sent, sum));
    copy(value(sum, all_keys()), gradient(qkv, packed_keys()));
  }

  void write_backward() {
    const TensorId ring_keys[] = {inner_keys("attention.keys.ring0"),
                                  inner_keys("attention.keys.ring1")};
    const TensorId ring_sums[] = {inner_keys("attention.keys.ring0.gradient"),
                                  inner_keys("attention.keys.ring1.gradient")};
    begin_backward();
    TensorId held = kept_;
    // Transformer Engine saves a received block in place of its own, and copies it into the ring's
    // buffer. This copy has the same size and time, but not the same values.
    if (const Layout block = Layout::dense(rows_, width_);
        graph_.shape().traits.ring_saves_one_block)
      op_.backward.push_back(
          graph_.streaming(KernelKind::kCopy, block.elements(), 0, {absent(), value(held, block)}));
    for (std::int64_t step = 0; step < ring_.size; ++step) {
      const auto begin = static_cast<std::uint32_t>(op_.backward.size());
      const Seen seen = seen_of(rank_before(step + 1));
      const TensorId next = ring_keys[step % 2], sum = ring_sums[step % 2];
      const bool first = step == 0, last = step + 1 == ring_.size;
      find_gradients(seen, held);
      const auto end = static_cast<std::uint32_t>(op_.backward.size());
      const TensorId sum_before = ring_sums[(step + 1) % 2];
      SlotExchange exchange = last ? message(When::kAmidBackward, begin, end, sum_before, sum)
                                   : message(When::kAmidBackward, begin, end, held, next);
      if (!first && !last) {
        exchange.more_from = {sum_before};
        exchange.more_to = {sum};
      }
      op_.exchanges.push_back(exchange);
      last ? hand_over(sum) : add_key_gradient(seen, sum, first);
      held = next;
    }
  }

  /// Returns a contiguous copy of the log-sum-exps of the second query chunk, as the backward
  /// kernel requires in ring steps that use only that chunk. If this rank has no such step, returns
  /// `log_sum_` without copying.
  TensorId copy_second_sums() {
    if (!causal_ || ring_.index + 1 == ring_.size) return log_sum_;
    const std::int64_t rows = heads_.batch * heads_.query;
    const TensorId copy = graph_.tensor("attention.log_sum.second", rows * piece_, Dtype::kFp32);
    op_.inner.push_back(copy);
    op_.backward.push_back(
        graph_.streaming(KernelKind::kCopy, rows * piece_, 0,
                         {value(log_sum_, Layout::columns_of(rows, heads_.tokens, piece_, piece_)),
                          value(copy, Layout::dense(rows, piece_))}));
    return copy;
  }

  /// Computes the gradients of one ring step, and accumulates the query gradient.
  void find_gradients(const Seen& seen, TensorId keys) {
    const TensorId qkv = op_.inputs.front();
    const std::int64_t width = heads_.query * heads_.dim;
    const Layout results = of_results(seen, heads_.tokens);
    op_.backward.push_back(
        {.kernel = attention(KernelKind::kFlashAttentionBackward, seen),
         .operands = {value(qkv, of_queries(seen, heads_.projection())), keys_in(keys, seen, false),
                      keys_in(keys, seen, true), value(context_, results),
                      value(seen.first_queries ? log_sum_ : second_sums_, of_sums(seen)),
                      gradient(context_, results), value(query_gradient_, of_queries(seen, width)),
                      value(key_gradient_, of_keys(seen, false)),
                      value(key_gradient_, of_keys(seen, true))},
         .arguments = {.scale = heads_.scale()}});
    std::vector<OperandRef> sums;
    for (std::int64_t sequence = 0; sequence < heads_.batch; ++sequence)
      for (std::int64_t piece = seen.first_queries ? 0 : 1; piece < 2; ++piece)
        sums.insert(sums.end(),
                    {value(query_gradient_, piece_of(sequence, piece, width, 0, width)),
                     gradient(qkv, piece_of(sequence, piece, heads_.projection(), 0, width))});
    op_.backward.push_back(graph_.streaming(
        KernelKind::kAddGradient, if_eager(kEagerQuerySum) * heads_.batch * queries(seen) * width,
        0, std::move(sums)));
  }

  /// Adds this step's key and value gradients to the running `sum` that circulates with the keys.
  /// The `first` step initializes the sum.
  void add_key_gradient(const Seen& seen, TensorId sum, bool first) {
    std::vector<OperandRef> sums;
    for (std::int64_t sequence = 0; sequence < heads_.batch; ++sequence)
      for (std::int64_t piece = 0; piece < 2; ++piece) {
        const Layout rows = piece_of(sequence, piece, width_, 0, width_);
        const bool made = piece == 0 || seen.second_keys;
        if (!made && !first) continue;
        OperandRef to = value(sum, rows);
        to.add = !first;
        sums.insert(sums.end(), {made ? value(key_gradient_, rows) : absent(), to});
      }
    op_.backward.push_back(graph_.streaming(
        first ? KernelKind::kCopy : KernelKind::kAddGradient,
        if_eager(kEagerKeySum) * heads_.batch * (first ? heads_.tokens : keys(seen)) * width_, 0,
        std::move(sums)));
  }

  /// Writes the accumulated key and value gradients to the QKV gradient. They are complete after
  /// the last step, which processes this rank's own keys.
  void hand_over(TensorId sum) {
    const TensorId qkv = op_.inputs.front();
    op_.backward.push_back(
        graph_.streaming(KernelKind::kCopy, rows_ * width_, 0,
                         {value(sum, all_keys()), gradient(qkv, packed_keys())}));
    op_.backward.push_back(
        graph_.streaming(KernelKind::kAddGradient, rows_ * width_, 0,
                         {value(key_gradient_, all_keys()), gradient(qkv, packed_keys())}));
  }

  GraphBuilder& graph_;
  const Heads heads_;  ///< `heads_.tokens` counts only this rank's tokens of each sequence.
  const RingPlace ring_;
  std::int64_t piece_, rows_;
  std::int64_t width_;  ///< elements of one token's keys and values
  bool causal_;
  Operator op_;
  TensorId context_ = kNoTensor, log_sum_ = kNoTensor;
  /// The keys and values received in the first ring step. Except in PyTorch, they are
  /// saved for the backward pass.
  TensorId kept_ = kNoTensor;
  /// Temporaries for the query gradient and the key and value gradient of one ring step.
  TensorId query_gradient_ = kNoTensor, key_gradient_ = kNoTensor;
  TensorId second_sums_ = kNoTensor;
};

}  // namespace

TensorId add_ring_core(GraphBuilder& graph, TensorId qkv, const Heads& heads,
                       const RingPlace& ring) {
  return RingCore(graph, qkv, heads, ring).add();
}

}  // namespace stepcast
