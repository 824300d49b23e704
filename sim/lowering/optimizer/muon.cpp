// Muon [Jordan et al. 2024], distributed as in Dion [dion/muon.py]. Matrices of one shape are
// processed in batches, in which each data-parallel rank owns one entire matrix:
//
//   1. Update the momentum of the batch's matrices, or of this rank's shards of them.
//   2. If optimizer state is sharded, an all-to-all assembles each matrix on its owner.
//   3. Each owner orthogonalizes its matrix (NewtonSchulz), which gives the direction.
//   4. An all-to-all returns the shards or, without sharding, an all-gather shares the results.
//   5. weights -= learning_rate * 0.2 * sqrt(max(rows, columns)) * direction
//
// The factor in step 5 gives the update an RMS of 0.2, about that of AdamW [Liu et al. 2025].
//
// The collectives of one batch overlap with the kernels of the next. Embeddings, the head and
// vectors are updated by Adam. Tensor-parallel ranks all-gather a matrix and each orthogonalizes
// all of it, as with Megatron-LM's --muon-tp-mode duplicated. A rank's experts of one layer are
// sent together, and orthogonalized one by one.
#include <algorithm>
#include <cmath>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>

#include "sim/lowering/optimizer/updates.h"
#include "sim/lowering/stage_writer.h"

namespace stepcast {
namespace {

// The Newton-Schulz iteration: GEMMs that approximately orthogonalize a matrix [Jordan et al. 2024,
// Muon].

constexpr int kNewtonSchulzSteps = 5;

/// Emits the kernels of Muon's Newton-Schulz orthogonalization, with a workspace that all matrices
/// of a stage reuse.
class NewtonSchulz {
 public:
  /// Allocates the workspace for matrices with at most `elements` elements and a shorter side of at
  /// most `side`.
  NewtonSchulz(StageWriter& writer, Dtype products, Dtype stored, std::int64_t elements,
               std::int64_t side);

  /// Returns a view of the dense (rows, columns) matrix to orthogonalize. Fill it before run(), and
  /// read the result from it afterwards.
  View matrix(std::int64_t rows, std::int64_t columns) const;
  /// Emits the kernels that orthogonalize the workspace matrix x. They normalize x and then apply
  /// this update five times, where x' is the transpose:
  ///
  ///   x = 3.4445 x - 4.7750 (x x') x + 2.0315 (x x')^2 x
  void run(std::int64_t rows, std::int64_t columns);
  void free();

 private:
  void product(KernelKind kind, KernelDims dims, std::vector<Operand> operands);
  void blend(double a, const View& x, double b, const View& y, const View& z);

  StageWriter& writer_;
  Dtype products_, stored_;
  BufferId x_ = kNone, product_ = kNone, gram_ = kNone, square_ = kNone;
};

NewtonSchulz::NewtonSchulz(StageWriter& writer, Dtype products, Dtype stored, std::int64_t elements,
                           std::int64_t side)
    : writer_(writer), products_(products), stored_(stored) {
  const auto take = [&](const char* name, std::int64_t count) {
    return writer.temporary(name, count, stored, BufferCategory::kWorkspace);
  };
  x_ = take("muon.matrix", elements);
  product_ = take("muon.product", elements);
  gram_ = take("muon.gram", side * side);
  square_ = take("muon.gram_squared", side * side);
}

View NewtonSchulz::matrix(std::int64_t rows, std::int64_t columns) const {
  return {.buffer = x_, .layout = Layout::dense(rows, columns)};
}

void NewtonSchulz::product(KernelKind kind, KernelDims dims, std::vector<Operand> operands) {
  writer_.compute({.kernel = {.kind = kind, .dtype = products_, .dims = dims},
                   .operands = std::move(operands)});
}

void NewtonSchulz::blend(double a, const View& x, double b, const View& y, const View& z) {
  const auto flat = [](View view) {
    view.layout = Layout::dense(1, view.layout.elements());
    return view;
  };
  writer_.blend(stored_, a, flat(x), b, flat(y), flat(z));
}

/// Emits the Newton-Schulz iterations that orthogonalize a matrix x. Each iteration is three GEMMs
/// and two elementwise kernels (x' is the transpose):
///
///   G = x x',  P = -4.7750 G + 2.0315 G^2,  x = 3.4445 x + P x
///
/// The coefficients and the number of iterations are Muon's [Jordan et al. 2024]. A tall matrix
/// uses the smaller Gram matrix G = x' x, and multiplies by P from the right.
void NewtonSchulz::run(std::int64_t rows, std::int64_t columns) {
  using enum KernelKind;
  const bool tall = rows > columns;
  const std::int64_t side = std::min(rows, columns);
  const View x = matrix(rows, columns),
             product_view{.buffer = product_, .layout = Layout::dense(rows, columns)},
             gram{.buffer = gram_, .layout = Layout::dense(side, side)},
             square{.buffer = square_, .layout = Layout::dense(side, side)};
  const auto read = [](const View& view) { return Operand{.view = view, .access = Access::kRead}; };
  const auto written = [](const View& view) {
    return Operand{.view = view, .access = Access::kWrite};
  };
  writer_.compute({.kernel = {.kind = kNormalize, .dtype = stored_, .dims = {rows * columns}},
                   .operands = {read(x), written(x)}});
  for (int step = 0; step < kNewtonSchulzSteps; ++step) {
    if (tall)
      product(kGemmWgrad, {side, side, rows}, {read(x), read(x), written(gram), {}});
    else
      product(kGemmForward, {side, side, columns}, {read(x), read(x), {}, written(gram), {}});
    product(kGemmForward, {side, side, side}, {read(gram), read(gram), {}, written(square), {}});
    blend(-4.7750, gram, 2.0315, square, gram);
    if (tall)
      product(kGemmDgrad, {rows, columns, side}, {read(x), read(gram), written(product_view)});
    else
      product(kGemmDgrad, {rows, columns, side}, {read(gram), read(x), written(product_view)});
    blend(3.4445, x, 1, product_view, x);
  }
}

void NewtonSchulz::free() {
  for (const BufferId buffer : {x_, product_, gram_, square_}) writer_.free(buffer);
}

class Muon {
 public:
  explicit Muon(const OwnUpdate& update)
      : update_(update),
        step_(update.step),
        writer_(update.writer),
        program_(update.writer.program()),
        stored_(update.step.shape.storage()),
        tensor_gathered_(program_.event("muon.tensor_gathered", Scope::kStep)) {
    for (std::size_t i = 0; i < kUnderWay; ++i) {
      there_.push_back(program_.event("muon.there" + std::to_string(i), Scope::kStep));
      back_.push_back(program_.event("muon.back" + std::to_string(i), Scope::kStep));
    }
  }

  void write() {
    for (const UpdatedTensor& tensor : update_.tensors)
      if (is_orthogonalized(tensor))
        matrices_.push_back(&tensor);
      else
        others_.push_back(tensor);
    if (!others_.empty()) update_by_adam();
    if (matrices_.empty()) return;
    make_batches();
    std::int64_t elements = 0, side = 0;
    for (const UpdatedTensor* matrix : matrices_)
      for (const std::int64_t rows : rows_of(*matrix)) {
        elements = std::max(elements, rows * columns_of(*matrix));
        side = std::max(side, std::min(rows, columns_of(*matrix)));
      }
    const bool few_bits = size_of(step_.shape.dtype) < 2;
    NewtonSchulz products(writer_, few_bits ? stored_ : step_.shape.dtype, stored_, elements, side);
    // The loop is pipelined over three batches of matrices: one is being sent to the ranks that own
    // them, one is being orthogonalized, and one is being sent back.
    for (std::size_t i = 0; i < batches_.size() + 2; ++i) {
      if (i < batches_.size()) find_directions(i);
      if (i >= 1 && i - 1 < batches_.size()) orthogonalize(i - 1, products);
      if (i >= 2) apply(i - 2);
    }
    products.free();
  }

 private:
  static constexpr std::size_t kUnderWay = 3;
  struct Batch {
    /// The matrices of the batch. They have the same shape, and there is at most one per
    /// data-parallel rank.
    std::vector<const UpdatedTensor*> matrices;
    std::int64_t momentum = 0;    ///< offset of the first matrix in `momentum_`
    BufferId directions = kNone;  ///< this rank's slice of each matrix's update direction
    BufferId own = kNone;         ///< buffer for the full matrix that this rank orthogonalizes

    const ParameterGroup& group() const { return *matrices.front()->group; }
  };

  bool is_exchanged(const Batch& batch) const {
    return batch.group().data.size > 1 && !step_.scatters_whole_matrices();
  }

  bool is_orthogonalized(const UpdatedTensor& tensor) const {
    // Megatron-Core's MambaMixer leaves its in_proj to Adam.
    if (step_.traits.megatron_core && step_.model.mamba.is_used() &&
        tensor.tensor->name.ends_with("mixer.input.weight"))
      return false;
    return tensor.of_layer && tensor.tensor->shape.rows > 1;
  }

  /// Returns the row count, before the tensor-parallel split, of each matrix in the tensor. A
  /// tensor of stacked experts or of fused projections holds several matrices.
  static std::vector<std::int64_t> rows_of(const UpdatedTensor& matrix) {
    const WeightShape& shape = matrix.tensor->shape;
    const std::int64_t ranks = shape.split == SplitAxis::kRows ? matrix.group->tensor.size : 1;
    std::vector<std::int64_t> rows;
    for (std::int64_t expert = 0; expert < shape.matrices; ++expert) {
      for (const std::int64_t joined : shape.joined) rows.push_back(joined * ranks);
      if (shape.joined.empty()) rows.push_back(shape.rows * ranks);
    }
    return rows;
  }
  static std::int64_t columns_of(const UpdatedTensor& matrix) {
    const WeightShape& shape = matrix.tensor->shape;
    return shape.columns * (shape.split == SplitAxis::kColumns ? matrix.group->tensor.size : 1);
  }
  static SplitAxis split_of(const UpdatedTensor& matrix) {
    return matrix.group->tensor.size > 1 ? matrix.tensor->shape.split : SplitAxis::kWhole;
  }
  View master(const UpdatedTensor& tensor) const {
    return flat_view(update_.state.master, tensor.count, tensor.state);
  }

  void update_by_adam() {
    std::int64_t total = 0;
    for (const UpdatedTensor& tensor : others_) total += tensor.count;
    const BufferId moments = program_.resident(
        "optimizer.moments_of_others", Bytes(2 * size_of(step_.moment_dtype()) * total),
        step_.moment_dtype(), BufferCategory::kOptimizerState);
    const Kernel adam{.kind = KernelKind::kAdam, .dtype = step_.weight_dtype(), .dims = {total}};
    writer_.compute(fused_update(adam, 2, {.moments = moments, .master = update_.state.master},
                                 update_.norm, others_));
  }

  /// Groups the matrices into batches with the same shape and the same tensor-parallel split.
  void make_batches() {
    using Shape = std::tuple<std::vector<std::int64_t>, std::int64_t, SplitAxis, std::string_view>;
    std::map<Shape, std::vector<const UpdatedTensor*>> alike;
    for (const UpdatedTensor* matrix : matrices_)
      alike[{rows_of(*matrix), columns_of(*matrix), split_of(*matrix), matrix->group->data.name}]
          .push_back(matrix);
    std::int64_t momentum = 0;
    for (const auto& [shape, all] : alike)
      for (std::size_t first = 0, last = 0; first < all.size(); first = last) {
        last = std::min(all.size(), first + static_cast<std::size_t>(all[0]->group->data.size));
        Batch& batch = batches_.emplace_back();
        batch.matrices.assign(all.begin() + static_cast<std::ptrdiff_t>(first),
                              all.begin() + static_cast<std::ptrdiff_t>(last));
        batch.momentum = momentum;
        momentum += std::ssize(batch.matrices) * batch.matrices.front()->count;
      }
    momentum_ =
        program_.resident("optimizer.momentum", Bytes(size_of(step_.moment_dtype()) * momentum),
                          step_.moment_dtype(), BufferCategory::kOptimizerState);
  }

  BufferId temporary(const std::string& name, std::int64_t count) {
    return writer_.temporary(name, count, stored_, BufferCategory::kCommunication);
  }

  void find_directions(std::size_t b) {
    writer_.set_origin(Phase::kOptimizer);
    Batch& batch = batches_[b];
    const std::int64_t owners = batch.group().data.size, count = batch.matrices.front()->count,
                       there = std::ssize(batch.matrices) * count;
    batch.directions = temporary("muon.directions" + std::to_string(b), owners * count);
    Compute momentum{.kernel = {.kind = KernelKind::kMomentum, .dtype = stored_, .dims = {there}}};
    momentum.operands.push_back({.view = update_.norm, .access = Access::kRead});
    std::int64_t first = 0;
    for (const UpdatedTensor* matrix : batch.matrices) {
      momentum.operands.push_back({.view = matrix->gradients, .access = Access::kRead});
      momentum.operands.push_back({.view = flat_view(momentum_, count, batch.momentum + first),
                                   .access = Access::kReadWrite});
      momentum.operands.push_back(
          {.view = flat_view(batch.directions, count, first), .access = Access::kWrite});
      first += count;
    }
    writer_.compute(std::move(momentum));
    if (there < owners * count)  // Ranks without a matrix in this batch get zeros.
      copy({}, flat_view(batch.directions, owners * count - there, there));
    batch.own = batch.directions;
    if (!is_exchanged(batch)) return;
    const std::int64_t whole = batch.group().shards_optimizer ? owners * count : count;
    batch.own = temporary("muon.own" + std::to_string(b), whole);
    if (batch.group().shards_optimizer)
      exchange(batch, CollectiveKind::kAllToAll, program_.whole(batch.directions),
               program_.whole(batch.own), owners * count, there_[b % kUnderWay]);
  }

  void orthogonalize(std::size_t b, NewtonSchulz& products) {
    writer_.set_origin(Phase::kOptimizer);
    const Batch& batch = batches_[b];
    const std::int64_t owners = batch.group().data.size, count = batch.matrices.front()->count;
    View mine = flat_view(batch.directions, owners * count);
    if (is_exchanged(batch)) mine.own_part = update_.groups.find(batch.group().data.name).channel;
    if (is_exchanged(batch) && batch.group().shards_optimizer)
      writer_.join(there_[b % kUnderWay]);
    else if (is_exchanged(batch))
      copy(mine, program_.whole(batch.own));
    const UpdatedTensor& like = *batch.matrices.front();
    if (split_of(like) != SplitAxis::kWhole)
      orthogonalize_split(batch, like, products);
    else
      orthogonalize_whole(batch, like, products);
    if (!is_exchanged(batch)) return;
    if (batch.group().shards_optimizer) {
      exchange(batch, CollectiveKind::kAllToAll, program_.whole(batch.own),
               program_.whole(batch.directions), owners * count, back_[b % kUnderWay]);
    } else {
      copy(program_.whole(batch.own), mine);
      exchange(batch, CollectiveKind::kAllGather, mine, program_.whole(batch.directions),
               owners * count, back_[b % kUnderWay]);
    }
  }

  void orthogonalize_whole(const Batch& batch, const UpdatedTensor& like, NewtonSchulz& products) {
    std::int64_t first = 0;
    for (const std::int64_t rows : rows_of(like)) {
      const std::int64_t columns = columns_of(like);
      const View here{.buffer = batch.own, .layout = Layout::dense(rows, columns, first)};
      copy(here, products.matrix(rows, columns));
      products.run(rows, columns);
      copy(products.matrix(rows, columns), here);
      first += rows * columns;
    }
  }

  /// Orthogonalizes a matrix that tensor parallelism shards. Every rank all-gathers the matrix,
  /// runs the Newton-Schulz iteration on the full matrix, and keeps its own shard of the result.
  void orthogonalize_split(const Batch& batch, const UpdatedTensor& like, NewtonSchulz& products) {
    const WeightShape& shape = like.tensor->shape;
    const GroupChannel& tensor = update_.groups.find(like.group->tensor.name);
    const std::int64_t tp = like.group->tensor.size, local = shape.elements();
    const BufferId all = temporary("muon.of_tensor_ranks", tp * local);
    writer_.collective(
        {.stream = tensor.stream,
         .channel = tensor.channel,
         .kind = CollectiveKind::kAllGather,
         .size = Bytes(tp * local * size_of(stored_)),
         .dtype = stored_,
         .parts = {{.from = flat_view(batch.own, local), .to = program_.whole(all)}}},
        tensor_gathered_);
    writer_.join(tensor_gathered_);
    const bool by_rows = shape.split == SplitAxis::kRows;
    std::int64_t first = 0;  // offset of the current matrix in each rank's slice
    for (const std::int64_t rows : rows_of(like)) {
      const std::int64_t columns = columns_of(like), own = rows * columns / tp;
      const View whole = products.matrix(rows, columns);
      // in_whole() returns a rank's slice within the assembled matrix. in_all() returns the slice
      // at `offset` in the all-gather's output.
      const auto in_whole = [&](std::int64_t rank) {
        View view = whole;
        view.layout = by_rows
                          ? Layout::dense(rows / tp, columns, rank * own)
                          : Layout::columns_of(rows, columns, rank * columns / tp, columns / tp);
        return view;
      };
      const auto in_all = [&](std::int64_t offset) {
        return View{.buffer = all,
                    .layout = by_rows ? Layout::dense(rows / tp, columns, offset)
                                      : Layout::dense(rows, columns / tp, offset)};
      };
      for (std::int64_t rank = 0; rank < tp; ++rank)
        copy(in_all(rank * local + first), in_whole(rank));
      products.run(rows, columns);
      // Store the tensor-parallel ranks' slices one after another, so that each rank can select its
      // slice by its rank index (View::own_part).
      const BufferId parts = temporary("muon.parts", rows * columns);
      for (std::int64_t rank = 0; rank < tp; ++rank) {
        View to = in_all(rank * own);
        to.buffer = parts;
        copy(in_whole(rank), to);
      }
      View mine = flat_view(parts, rows * columns);
      mine.own_part = tensor.channel;
      copy(mine, flat_view(batch.own, own, first));
      writer_.free(parts);
      first += own;
    }
    writer_.free(all);
  }

  void apply(std::size_t b) {
    writer_.set_origin(Phase::kOptimizer);
    const Batch& batch = batches_[b];
    const UpdatedTensor& like = *batch.matrices.front();
    if (is_exchanged(batch)) writer_.join(back_[b % kUnderWay]);
    const std::int64_t longest = std::max(std::ranges::max(rows_of(like)), columns_of(like));
    Compute apply{.kernel = {.kind = KernelKind::kLambApply,
                             .dtype = step_.weight_dtype(),
                             .dims = {std::ssize(batch.matrices) * like.count}}};
    apply.arguments.scale = 0.2 * std::sqrt(static_cast<double>(longest));
    std::int64_t first = 0;
    for (const UpdatedTensor* matrix : batch.matrices) {
      apply.operands.push_back({.view = {}, .access = Access::kRead});
      apply.operands.push_back(
          {.view = flat_view(batch.directions, matrix->count, first), .access = Access::kRead});
      apply.operands.push_back({.view = matrix->parameters, .access = Access::kReadWrite});
      apply.operands.push_back({.view = master(*matrix), .access = Access::kReadWrite});
      first += matrix->count;
    }
    writer_.compute(std::move(apply));
    if (batch.own != batch.directions) writer_.free(batch.own);
    writer_.free(batch.directions);
  }

  void copy(const View& from, const View& to) {
    // Take the element count from the destination if the source's layout spans all ranks' slices,
    // or if there is no source buffer (the copy then writes zeros).
    const bool sized_by_destination = from.own_part || from.buffer == kNone;
    const std::int64_t count = sized_by_destination ? to.layout.elements() : from.layout.elements();
    writer_.copy(from, to, stored_, count);
  }
  void exchange(const Batch& batch, CollectiveKind kind, const View& from, const View& to,
                std::int64_t elements, EventId done) {
    const GroupChannel& owners = update_.groups.find(batch.group().data.name);
    writer_.collective({.stream = owners.stream,
                        .channel = owners.channel,
                        .kind = kind,
                        .size = Bytes(elements * size_of(stored_)),
                        .dtype = stored_,
                        .parts = {{.from = from, .to = to}}},
                       done);
  }

  const OwnUpdate& update_;
  const Step& step_;
  StageWriter& writer_;
  ProgramBuilder& program_;
  Dtype stored_;
  EventId tensor_gathered_;
  /// The completion events of the collectives that send matrices to their owner ranks (`there_`)
  /// and return the results (`back_`). Batch b uses index b % kUnderWay.
  std::vector<EventId> there_, back_;
  std::vector<const UpdatedTensor*> matrices_;
  std::vector<UpdatedTensor> others_;
  std::vector<Batch> batches_;
  BufferId momentum_ = kNone;
};

}  // namespace

void write_muon(const OwnUpdate& update) { Muon(update).write(); }

}  // namespace stepcast
