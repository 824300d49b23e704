// Emits Adafactor [Shazeer and Stern 2018, algorithm 4]. For a matrix W with gradient G:
//
//   r, c = row and column sums of G^2                   sum_squares()
//   R, C = moving averages of r and c                   find_direction()
//   U    = G / sqrt(R C' / sum(R))                      find_direction(); overwrites G
//   W   -= learning_rate * RMS(W) * U / max(1, RMS(U))  apply()
//
// Only R and C are optimizer state. If tensor parallelism splits W, its ranks all-reduce the
// partial sums after the first line, and the squared norms of W and U before the last. The decay
// rate and the epsilons are in kernels/shapes/adafactor.h.
#include <algorithm>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "sim/base/error.h"
#include "sim/lowering/optimizer/updates.h"

namespace stepcast {
namespace {

class Adafactor {
 public:
  explicit Adafactor(const OwnUpdate& update) : update_(update), writer_(update.writer) {
    // Split a tensor that stacks several experts into one matrix per expert, because each expert
    // has its own row and column sums.
    for (const UpdatedTensor& stack : update.tensors)
      for (std::int64_t i = 0; i < shape(stack).matrices; ++i) {
        UpdatedTensor& one = tensors_.emplace_back(stack);
        if (shape(stack).matrices == 1) continue;
        one.count = shape(stack).rows * shape(stack).columns;
        one.state += i * one.count;
        for (View* const view : {&one.parameters, &one.gradients})
          view->layout = Layout::dense(1, one.count, view->layout.offset + i * one.count);
      }
  }

  void write() {
    std::int64_t size = 0;
    for (const UpdatedTensor& tensor : tensors_) {
      first_.push_back(size);
      size += shape(tensor).rows + shape(tensor).columns;
    }
    moments_ = writer_.program().resident("optimizer.factors", Bytes(4 * size), Dtype::kFp32,
                                          BufferCategory::kOptimizerState);
    sums_ = temporary("optimizer.sums", size);
    norms_ = temporary("optimizer.norms", 2 * std::ssize(tensors_));
    const EventId added = writer_.program().event("sums.added", Scope::kStep);
    for (std::size_t t = 0; t < first_.size(); ++t) sum_squares(t);
    add_up(added, [&](std::size_t t) {
      const WeightShape& of = shape(tensors_[t]);
      return of.split == SplitAxis::kRows ? columns(sums_, t) : rows(sums_, t);
    });
    for (std::size_t t = 0; t < first_.size(); ++t) find_direction(t);
    add_up(added, [&](std::size_t t) { return norms(t); });
    for (std::size_t t = 0; t < first_.size(); ++t) apply(t);
    writer_.free(sums_);
    writer_.free(norms_);
  }

 private:
  static const WeightShape& shape(const UpdatedTensor& tensor) { return tensor.tensor->shape; }
  bool is_split(std::size_t t) const {
    return tensors_[t].group->tensor.size > 1 && shape(tensors_[t]).split != SplitAxis::kWhole;
  }
  BufferId temporary(const char* name, std::int64_t count) {
    return writer_.temporary(name, count, Dtype::kFp32, BufferCategory::kWorkspace);
  }

  View rows(BufferId buffer, std::size_t t) const {
    return {.buffer = buffer, .layout = Layout::dense(1, shape(tensors_[t]).rows, first_[t])};
  }
  View columns(BufferId buffer, std::size_t t) const {
    const WeightShape& of = shape(tensors_[t]);
    return {.buffer = buffer, .layout = Layout::dense(1, of.columns, first_[t] + of.rows)};
  }
  View norms(std::size_t t) const {
    return {.buffer = norms_, .layout = Layout::dense(1, 2, 2 * static_cast<std::int64_t>(t))};
  }
  /// Returns `view` with the matrix shape of tensor `t`, without its padding.
  View matrix(View view, std::size_t t) const {
    const WeightShape& of = shape(tensors_[t]);
    view.layout = Layout::dense(of.rows, of.columns, view.layout.offset);
    return view;
  }
  View weights(std::size_t t) const {
    const UpdatedTensor& tensor = tensors_[t];
    if (update_.state.master == kNone) return tensor.parameters;
    return {.buffer = update_.state.master, .layout = Layout::dense(1, tensor.count, tensor.state)};
  }

  /// For every tensor t that tensor parallelism splits, all-reduces `view_of(t)` over the
  /// tensor-parallel group.
  template <typename ViewOf>
  void add_up(EventId added, ViewOf view_of) {
    std::map<std::string_view, std::vector<View>> by_ranks;
    for (std::size_t t = 0; t < first_.size(); ++t)
      if (is_split(t)) by_ranks[tensors_[t].group->tensor.name].push_back(view_of(t));
    for (const auto& [name, views] : by_ranks) {
      std::int64_t elements = 0;
      for (const View& view : views) elements += view.layout.columns;
      writer_.collective(update_.groups.find(name).all_reduce(views, elements, Dtype::kFp32),
                         added);
      writer_.join(added);
    }
  }

  void compute(KernelKind kind, std::size_t t, std::vector<Operand> operands,
               KernelArguments arguments = {}) {
    const WeightShape& of = shape(tensors_[t]);
    writer_.compute({.kernel = {.kind = kind, .dtype = Dtype::kFp32, .dims = {of.rows, of.columns}},
                     .operands = std::move(operands),
                     .arguments = arguments});
  }
  void sum_squares(std::size_t t) {
    compute(KernelKind::kFactorSums, t,
            {{.view = matrix(tensors_[t].gradients, t), .access = Access::kRead},
             {.view = rows(sums_, t), .access = Access::kWrite},
             {.view = columns(sums_, t), .access = Access::kWrite}});
  }
  void find_direction(std::size_t t) {
    compute(KernelKind::kFactorDirection, t,
            {{.view = matrix(weights(t), t), .access = Access::kRead},
             {.view = rows(sums_, t), .access = Access::kRead},
             {.view = columns(sums_, t), .access = Access::kRead},
             {.view = rows(moments_, t), .access = Access::kReadWrite},
             {.view = columns(moments_, t), .access = Access::kReadWrite},
             {.view = matrix(tensors_[t].gradients, t), .access = Access::kReadWrite},
             {.view = norms(t), .access = Access::kWrite}},
            {.splits_rows = is_split(t) && shape(tensors_[t]).split == SplitAxis::kRows});
  }
  void apply(std::size_t t) {
    const UpdatedTensor& tensor = tensors_[t];
    const View master = update_.state.master == kNone ? View{} : weights(t);
    const std::int64_t slices = is_split(t) ? tensor.group->tensor.size : 1;
    writer_.compute(
        {.kernel = {.kind = KernelKind::kLambApply,
                    .dtype = update_.step.weight_dtype(),
                    .dims = {tensor.count}},
         .operands = {{.view = norms(t), .access = Access::kRead},
                      {.view = tensor.gradients, .access = Access::kRead},
                      {.view = tensor.parameters, .access = Access::kReadWrite},
                      {.view = master, .access = Access::kReadWrite}},
         .arguments = {.elements = shape(tensor).rows * shape(tensor).columns * slices}});
  }

  const OwnUpdate& update_;
  StageWriter& writer_;
  std::vector<UpdatedTensor> tensors_;
  std::vector<std::int64_t> first_;  ///< each tensor's offset in `sums_` and `moments_`
  BufferId moments_ = kNone, sums_ = kNone, norms_ = kNone;
};

}  // namespace

void write_adafactor(const OwnUpdate& update) { Adafactor(update).write(); }

}  // namespace stepcast
