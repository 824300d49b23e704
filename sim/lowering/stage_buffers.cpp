#include "sim/lowering/stage_buffers.h"

#include <algorithm>
#include <limits>
#include <set>
#include <string>

#include "sim/lowering/teacher_graphs.h"
#include "sim/model/flow.h"

namespace stepcast {
namespace {

using enum BufferCategory;

/// Received and sent tensors; one instance per microbatch, since messages overlap.
BufferId boundary(StageWriter& writer, const Step& step, const std::string& name,
                  const Tensor& tensor, BufferCategory category) {
  const Dtype dtype = step.shape.storage();
  return writer.program().buffer(name, Bytes(tensor.elements * size_of(dtype)), dtype, category);
}

/// Elements that kernels of a graph read of what comes with a batch.
std::int64_t elements_read(const OperatorGraph& graph, OperandRef::Source source,
                           std::uint32_t id = 0) {
  std::int64_t most = 0;
  for (const Operator& op : graph.operators)
    for (const auto* const calls : {&op.forward, &op.backward, &op.wgrad})
      for (const KernelCall& call : *calls)
        for (const OperandRef& ref : call.operands)
          if (ref.source == source && ref.id == id) most = std::max(most, ref.layout.end());
  return most;
}

/// Returns the fewest words or classes among which a loss of the graph looks for a label.
std::int32_t classes_of_labels(const OperatorGraph& graph) {
  std::int64_t fewest = std::numeric_limits<std::int32_t>::max();
  for (const Operator& op : graph.operators)
    for (const KernelCall& call : op.forward)
      if (call.kernel.kind == KernelKind::kCrossEntropyForward)
        fewest = std::min(fewest, call.arguments.words);
  return static_cast<std::int32_t>(fewest);
}

/// Labels take 4 bytes each, as token ids do. A squared error has none.
BufferId declare_labels(ProgramBuilder& program, const std::string& name,
                        const OperatorGraph& graph) {
  const std::int64_t count = elements_read(graph, OperandRef::Source::kLabels);
  if (count == 0) return kNone;
  const BufferId labels = program.resident(name, Bytes(4 * count), Dtype::kFp32, kWorkspace,
                                           AtStart::kLabels, Scope::kMicrobatch);
  program.facts().buffers[labels].classes = classes_of_labels(graph);
  return labels;
}

/// The first graph that has the word embedding.
const ModelGraphs::Entry& graph_with_words(const ModelGraphs& graphs) {
  const auto found = std::ranges::find_if(
      graphs.order(), [&](std::uint32_t kind) { return graphs.kinds()[kind].words.size > 0; });
  STEPCAST_CHECK(found != graphs.order().end(), "no graph has the word embedding");
  return graphs.kinds()[*found];
}

bool is_handed_over(const OperatorGraph& graph, TensorId tensor) {
  return std::ranges::find(graph.handed_over, tensor) != graph.handed_over.end();
}

}  // namespace

StageBuffers::StageBuffers(StageWriter& writer, const Step& step, const ModelGraphs& graphs,
                           const GroupChannels& groups, const std::vector<Chunk>& chunks,
                           BufferId tokens)
    : writer_(writer),
      step_(step),
      graphs_(graphs),
      groups_(groups),
      shared_(graphs.kinds().size()),
      chunks_(graphs.tasks()) {
  if (!step.teaches) declare_held_by_libraries();
  for (task_ = 0; task_ < graphs.tasks(); ++task_) declare_task(chunks, tokens);
  if (step.teaches) return;
  if (step.traits.stand_in_gradients) declare_stand_in_gradients();
  declare_optimizer();
  writer_.program().facts().loss = shared_head().loss;
  writer_.program().facts().mean_losses = step_.plan.sites;
  writer_.program().facts().batch = {.sequences = step_.shape.batch,
                                     .tokens = step_.shape.piece(),
                                     .first_tokens = step_.shape.first_tokens(),
                                     .replicas = step_.plan.dp};
}

void StageBuffers::declare_task(const std::vector<Chunk>& chunks, BufferId tokens) {
  const std::size_t head = graphs_.head(task_);
  std::set<std::size_t> here;
  for (const Chunk& chunk : chunks) {
    if (chunk.embedding) here.insert(graphs_.embedding(task_));
    for (std::int64_t i = 0; i < chunk.num_layers; ++i)
      here.insert(graphs_.layer(chunk.first_layer + i, task_));
    if (chunk.head) here.insert(head);
  }
  for (const std::size_t kind : here) shared_[kind] = share(graphs_.kinds()[kind]);
  for (const std::size_t kind : here) {
    const OperatorGraph& graph = graphs_.kinds()[kind].graph;
    if (elements_read(graph, OperandRef::Source::kTokens) > 0)
      shared_[kind].tokens = tokens = tokens == kNone ? declare_tokens() : tokens;
    else if (const auto numbers = elements_read(graph, OperandRef::Source::kTokens, kSampleNumbers))
      shared_[kind].tokens = samples(numbers);
  }
  if (graphs_.teacher())
    teacher_ = std::make_unique<const StageBuffers>(writer_, graphs_.teacher()->step,
                                                    graphs_.teacher()->graphs, groups_,
                                                    taught_beside(chunks), tokens);
  if (here.contains(head) && !step_.teaches) {
    shared_[head].labels =
        declare_labels(writer_.program(), named("batch.labels"), graphs_.kinds()[head].graph);
    shared_[head].loss = task_ == 0 ? declare_scalar("loss", AtStart::kZero) : shared_head().loss;
  }
  for (const Chunk& chunk : chunks) {
    is_copy_ = chunk.copy;
    add_chunk(chunk);
  }
  if (!step_.teaches) find_outputs_again(chunks_[task_]);
}

/// Token ids of a microbatch take 4 bytes each, and are there before the step begins.
BufferId StageBuffers::declare_tokens() {
  std::int64_t count = 0;
  const std::vector<std::uint32_t>& order = graphs_.order(task_);
  for (const std::uint32_t kind : std::set(order.begin(), order.end()))
    count =
        std::max(count, elements_read(graphs_.kinds()[kind].graph, OperandRef::Source::kTokens));
  return writer_.program().resident(named("batch.tokens"), Bytes(4 * count), Dtype::kFp32,
                                    kWorkspace, AtStart::kTokens, Scope::kMicrobatch);
}

/// The numbers that samples of a microbatch consist of are activations, and there before the step
/// begins.
BufferId StageBuffers::samples(std::int64_t numbers) {
  const Dtype dtype = step_.shape.storage();
  const auto [at, is_new] = samples_.try_emplace(numbers);
  if (is_new)
    at->second = writer_.program().resident("batch.samples", Bytes(numbers * size_of(dtype)), dtype,
                                            kActivations, AtStart::kTokens, Scope::kMicrobatch);
  return at->second;
}

BufferId StageBuffers::declare_scalar(const char* name, AtStart at_start) {
  return writer_.program().resident(name, Bytes(size_of(Dtype::kFp32)), Dtype::kFp32, kWorkspace,
                                    at_start);
}

std::vector<WeightBuffers> StageBuffers::completed_by(const GraphInstance& instance) const {
  std::vector<WeightBuffers> completed;
  if (instance.own.count() > 0) completed.push_back(instance.own);
  if (instance.experts.count() > 0) completed.push_back(instance.experts);
  const bool embeds = instance.graph().input == kNoTensor;
  const bool embedded_later = chunks().front().input == kNone && !embeds &&
                              graphs_.kinds()[graphs_.embedding()].words.size > 0;
  if (instance.words.count() > 0 && !embedded_later) completed.push_back(instance.words);
  return completed;
}

std::int64_t StageBuffers::parameters() const {
  std::int64_t sum = 0;
  for (const WeightBuffers& weights : weights_) sum += weights.count();
  return sum;
}

std::int64_t StageBuffers::updated() const {
  std::int64_t sum = 0;
  for (const WeightBuffers& weights : weights_) sum += step_.updated(weights.count(), weights.home);
  return sum;
}

bool StageBuffers::has_experts() const {
  return std::ranges::find(weights_, WeightHome::kExperts, &WeightBuffers::home) != weights_.end();
}

std::int64_t StageBuffers::weight_tensors() const {
  std::int64_t count = 0;
  for (const ChunkBuffers& chunk : chunks())
    for (const GraphInstance& instance : chunk.graphs)
      for (const Operator& op : instance.graph().operators) count += op.weights.empty() ? 0 : 1;
  return count;
}

SharedBuffers StageBuffers::share(const ModelGraphs::Entry& entry) {
  const OperatorGraph& graph = entry.graph;
  SharedBuffers shared;
  shared.tensors.assign(graph.tensors.size(), kNone);
  shared.gradients.assign(graph.tensors.size(), kNone);
  const auto declare = [&](const std::string& name, Bytes size, Dtype dtype,
                           BufferCategory category) {
    return writer_.program().buffer(named(graph.name) + "." + name, size, dtype, category,
                                    step_.within_pass());
  };
  // What is gathered, of inputs and of gradients, lies in one buffer each.
  const auto gathers = [&](const Operator& op, bool gradient) {
    return op.full != kNoTensor &&
           std::ranges::any_of(op.exchanges, [&](const SlotExchange& exchange) {
             return exchange.kind == CollectiveKind::kAllGather &&
                    exchange.to == Slot{op.full, gradient};
           });
  };
  if (step_.keeps_gather_buffers())
    for (const Operator& op : graph.operators)
      if (gathers(op, false)) shared.tensors[op.full] = gathered_input_;
  const Dtype dtype = step_.weight_dtype(), storage = step_.shape.storage();
  std::vector<bool> full(graph.tensors.size(), false);
  for (const Operator& op : graph.operators) {
    if (op.full != kNoTensor) full[op.full] = true;
    for (const TensorId t : op.inner) full[t] = true;
  }
  for (TensorId t = 0; t < graph.tensors.size(); ++t) {
    const Tensor& tensor = graph.tensors[t];
    if (t == graph.input || t == graph.output || is_handed_over(graph, t)) continue;
    if (!entry.outlives({t, false}) && shared.tensors[t] == kNone)
      shared.tensors[t] = declare(tensor.name, tensor.size(), tensor.dtype, kWorkspace);
    const Dtype dtype_of_gradient = tensor.gradient_dtype.value_or(storage);
    if (!entry.has_backward()) continue;
    if (!full[t] && !entry.outlives({t, true}))
      shared.gradients[t] =
          declare(tensor.name + ".gradient", Bytes(tensor.elements * size_of(dtype_of_gradient)),
                  dtype_of_gradient, kWorkspace);
  }
  for (const Operator& op : graph.operators) {
    if (!entry.has_backward()) break;
    if (gathers(op, true) && step_.keeps_gather_buffers())
      shared.gradients[op.full] = gathered_gradient_;
    else if (op.full != kNoTensor && !entry.outlives({op.full, true}))
      shared.gradients[op.full] =
          declare(op.name + ".full_gradient", graph.tensors[op.full].size(), dtype, kCommunication);
    BufferId weight = kNone;
    if (step_.adds_gradients() && !step_.keeps_half_gradients() && !op.weights.empty())
      weight = declare(op.name + ".weight_gradient", Bytes(graph.parameters(op) * size_of(dtype)),
                       dtype, kWorkspace);
    shared.weight_gradients.push_back(weight);
  }
  return shared;
}

WeightBuffers StageBuffers::declare_weights(const std::string& name, const OperatorGraph& graph,
                                            const WeightPlacement& placement, WeightHome home) {
  WeightBuffers weights;
  weights.placement = &placement;
  weights.home = home;
  weights.frozen = graph.frozen;
  if (home == WeightHome::kExperts && step_.copies(home) > 1)
    weights.over = groups_.find("experts.data").channel;
  const Dtype dtype = step_.weight_dtype(), sum = step_.sum_dtype();
  const auto resident = [&](const char* what, Dtype type, BufferCategory category,
                            AtStart at_start) {
    const bool split = !weights.frozen && (category == kParameters ? step_.splits_parameters()
                                                                   : step_.splits_gradients());
    std::int64_t held = split ? step_.updated(placement.size, home) : placement.size;
    if (category == kParameters && !split && step_.holds_scaled_weights()) held -= placement.scaled;
    const char* const whose = home == WeightHome::kExperts ? ".experts" : "";
    return on_host_from(category == kParameters ? Offload::kWeights : Offload::kGradients,
                        writer_.program().resident(name + whose + what, Bytes(held * size_of(type)),
                                                   type, category, at_start));
  };
  weights.parameters = resident(".parameters", dtype, kParameters, AtStart::kKept);
  if (placement.scaled > 0 && !step_.splits_parameters())
    weights.scaled = writer_.program().resident(name + ".parameters.scaled",
                                                placement.scaled_size * step_.scaled_copies(),
                                                Dtype::kFp8, kParameters, AtStart::kNothing);
  if (!weights.frozen) weights.gradients = resident(".gradients", sum, kGradients, AtStart::kZero);
  // The bucket that the data-parallel wrapper keeps beside the fp32 sums.
  if (step_.keeps_half_gradients() && !weights.frozen)
    weights.half_gradients = resident(".half_gradients", dtype, kCommunication, AtStart::kNothing);
  if (step_.has_second_copy())
    weights.second = writer_.program().resident(
        name + ".parameters.second",
        Bytes(placement.size / step_.plan.replicas.secondary_group * size_of(dtype)), dtype,
        kParameters, AtStart::kNothing);
  weights.counted_elsewhere = is_copy_;
  const bool layer = graph.input != kNoTensor && graph.output != kNoTensor;
  weights.of_layer = layer;
  weights.stay_at_site = step_.own_task && graph.output == kNoTensor && home == WeightHome::kGraph;
  if (!weights.frozen) weights_.push_back(weights);
  describe_weights(weights, layer ? name + "." : named(""), graph, home);
  return weights;
}

void StageBuffers::describe_weights(const WeightBuffers& buffers, const std::string& prefix,
                                    const OperatorGraph& graph, WeightHome home) {
  std::vector<WeightTensor>& table = writer_.program().facts().weights;
  for (WeightId id = 0; id < graph.weights.size(); ++id) {
    const Weight& weight = graph.weights[id];
    if (weight.home != home) continue;
    table.push_back({.name = prefix + weight.name,
                     .parameters = buffers.parameters,
                     .gradients = buffers.gradients,
                     .offset = buffers.placement->offsets[id],
                     .shape = weight.shape,
                     .counted_elsewhere = buffers.counted_elsewhere});
    if (home == WeightHome::kExperts) {
      if (step_.experts.tensor_ranks > 1)
        table.back().split_over = groups_.find("experts.tensor").channel;
      if (step_.experts.ranks > 1) table.back().dealt_over = groups_.find("experts").channel;
    }
    if (!step_.splits_gradients() || buffers.frozen || step_.sharers(home) == 1) continue;
    for (const WeightRun& run : buffers.placement->runs)
      if (table.back().offset >= run.offset && table.back().offset < run.offset + run.count)
        table.back().shared = {.over = buffers.over,
                               .first = run.offset,
                               .count = run.count,
                               .parameters = step_.splits_parameters()};
  }
}

/// The buffer, in the memory of the host if the plan moves so much there.
BufferId StageBuffers::on_host_from(Offload what, BufferId buffer) const {
  if (step_.keeps_on_host(what)) writer_.program().put_on_host(buffer);
  return buffer;
}

/// For one use of the weights: those of a tied embedding are gathered for each end of the model.
void StageBuffers::share_weights(WeightBuffers& weights, const std::string& name) const {
  if (!step_.splits_gradients() || weights.count() == 0) return;
  const auto declare = [&](const char* what, Dtype dtype, Scope scope) {
    return writer_.program().buffer(name + what, Bytes(weights.count() * size_of(dtype)), dtype,
                                    kCommunication, scope);
  };
  if (step_.splits_parameters() && step_.sharers(weights.home) > 1)
    weights.gathered = writer_.program().buffer(name + ".parameters.gathered",
                                                gathered_size(*weights.placement, step_),
                                                step_.weight_dtype(), kCommunication, Scope::kStep);
  if (step_.splits_parameters() && weights.placement->scaled > 0)
    weights.scaled =
        writer_.program().buffer(name + ".parameters.scaled", weights.placement->scaled_size,
                                 Dtype::kFp8, kCommunication, Scope::kStep);
  if (step_.keeps_on_host(Offload::kWeights))
    weights.shard = writer_.program().buffer(
        name + ".parameters.shard",
        Bytes(step_.updated(weights.count()) * size_of(step_.weight_dtype())), step_.weight_dtype(),
        kCommunication, Scope::kStep);
  // Norms write theirs in the backward pass, products perhaps some passes later.
  weights.made = declare(".gradients.made", step_.gradient_dtype(),
                         step_.schedule.splits_backward ? Scope::kMicrobatch : Scope::kStep);
}

const WeightBuffers& StageBuffers::word_embedding_weights() {
  if (words_) return *words_;
  const ModelGraphs::Entry& embedding = graph_with_words(graphs_);
  words_ = declare_weights(named("word_embedding"), embedding.graph, embedding.words,
                           WeightHome::kWordEmbedding);
  if (words_->frozen) return *words_;
  // The head of another stage than the embedding's: tied, and counted there.
  words_->counted_elsewhere = weights_.back().counted_elsewhere =
      writer_.program().facts().weights.back().counted_elsewhere =
          (shared_embedding().tokens == kNone && ends_share_words(step_.model)) || is_copy_;
  return *words_;
}

void StageBuffers::add_chunk(const Chunk& chunk) {
  std::vector<ChunkBuffers>& chunks = chunks_[task_];
  const std::string name = named("chunk" + std::to_string(chunks.size()));
  ChunkBuffers& buffers = chunks.emplace_back();
  if (chunk.follows) {
    const ChunkBuffers& before = chunks[chunks.size() - 2];
    buffers.input = before.output;
    buffers.input_gradient = before.output_gradient;
  } else if (!chunk.embedding) {
    const OperatorGraph& next = graphs_.kinds()[graphs_.layer(chunk.first_layer, task_)].graph;
    const Tensor& tensor = next.tensors[next.input];
    buffers.input = boundary(writer_, step_, name + ".input", tensor, kActivations);
    if (!step_.teaches)
      buffers.input_gradient =
          boundary(writer_, step_, name + ".input.gradient", tensor, kCommunication);
  } else {
    append(buffers, graphs_.embedding(task_));
  }
  for (std::int64_t i = 0; i < chunk.num_layers; ++i)
    append(buffers, graphs_.layer(chunk.first_layer + i, task_), chunk.first_layer + i);
  if (chunk.head) {
    append(buffers, graphs_.head(task_));
  } else if (buffers.graphs.empty()) {
    // What comes is passed on.
    buffers.output = buffers.input;
    buffers.output_gradient = buffers.input_gradient;
  } else {
    buffers.output = buffers.graphs.back().output();
    buffers.output_gradient = buffers.graphs.back().output_gradient();
  }
}

/// Strings one more graph behind the last one: its input is the output before it.
void StageBuffers::append(ChunkBuffers& chunk, std::size_t kind, std::int64_t layer) {
  const ModelGraphs::Entry& entry = graphs_.kinds()[kind];
  const SharedBuffers& shared = shared_[kind];
  const OperatorGraph& graph = entry.graph;
  const std::string name = named(layer < 0 ? graph.name : graph.name + std::to_string(layer));
  GraphInstance instance{.entry = &entry,
                         .shared = &shared,
                         .layer = step_.teaches ? -1 : layer,
                         .tensors = shared.tensors,
                         .gradients = shared.gradients};
  const Dtype storage = step_.shape.storage();
  for (TensorId t = 0; t < graph.tensors.size(); ++t) {
    const Tensor& tensor = graph.tensors[t];
    if (t == graph.input || t == graph.output || is_handed_over(graph, t)) continue;
    if (entry.outlives({t, false}))
      instance.tensors[t] = writer_.program().buffer(name + "." + tensor.name, tensor.size(),
                                                     tensor.dtype, kActivations);
    const Dtype dtype = tensor.gradient_dtype.value_or(storage);
    if (entry.outlives({t, true}))
      instance.gradients[t] =
          writer_.program().buffer(name + "." + tensor.name + ".gradient",
                                   Bytes(tensor.elements * size_of(dtype)), dtype, kActivations);
  }
  if (graph.input != kNoTensor) {
    const GraphInstance* before = chunk.graphs.empty() ? nullptr : &chunk.graphs.back();
    instance.tensors[graph.input] = before ? before->output() : chunk.input;
    instance.gradients[graph.input] = before ? before->output_gradient() : chunk.input_gradient;
  }
  if (graph.output != kNoTensor) {
    const Tensor& tensor = graph.tensors[graph.output];
    instance.tensors[graph.output] =
        boundary(writer_, step_, name + ".output", tensor, kActivations);
    if (!step_.teaches)
      instance.gradients[graph.output] =
          boundary(writer_, step_, name + ".output.gradient", tensor, kCommunication);
  }
  if (task_ == 0) {
    give_weights(instance, name);
  } else {
    const GraphInstance& first = chunks()[chunks_[task_].size() - 1].graphs[chunk.graphs.size()];
    instance.own = first.own;
    instance.words = first.words;
  }
  if (teacher_) take_over(instance);
  chunk.graphs.push_back(std::move(instance));
}

void StageBuffers::give_weights(GraphInstance& instance, const std::string& name) {
  const ModelGraphs::Entry& entry = *instance.entry;
  const OperatorGraph& graph = entry.graph;
  if (entry.own.size > 0)
    instance.own = declare_weights(name, graph, entry.own, WeightHome::kGraph);
  if (entry.experts.size > 0)
    instance.experts = declare_weights(name, graph, entry.experts, WeightHome::kExperts);
  if (entry.words.size > 0) instance.words = word_embedding_weights();
  share_weights(instance.own, name);
  share_weights(instance.experts, name + ".experts");
  share_weights(instance.words, name + ".words");
}

/// Reads what the teacher's head leaves.
void StageBuffers::take_over(GraphInstance& instance) const {
  const std::vector<TensorId>& wanted = instance.graph().handed_over;
  if (wanted.empty()) return;
  for (const ChunkBuffers& chunk : teacher_->chunks())
    for (const GraphInstance& from : chunk.graphs)
      for (std::size_t i = 0; i < from.graph().left.size(); ++i)
        instance.tensors[wanted[i]] = from.tensors[from.graph().left[i]];
}

/// A product that reads the output of a layer (the logits of a model without a final norm) may have
/// to do so once more, for its weights, behind the backward pass of that layer.
void StageBuffers::find_outputs_again(std::vector<ChunkBuffers>& chunks) {
  if (!step_.schedule.splits_backward) return;
  const auto has = [](const GraphInstance& graph, Pass pass, GraphStep::Kind kind,
                      TensorId tensor) {
    return std::ranges::any_of(graph.entry->steps.of(pass), [&](const GraphStep& step) {
      return step.kind == kind && step.slot == Slot{tensor, false};
    });
  };
  std::vector<BufferId> read_late;
  for (const ChunkBuffers& chunk : chunks)
    for (const GraphInstance& graph : chunk.graphs)
      if (const TensorId input = graph.graph().input;
          input != kNoTensor && has(graph, Pass::kWeights, GraphStep::Kind::kGiveBack, input))
        read_late.push_back(graph.tensors[input]);
  for (ChunkBuffers& chunk : chunks)
    for (GraphInstance& graph : chunk.graphs) {
      const TensorId output = graph.graph().output;
      if (output == kNoTensor || std::ranges::find(read_late, graph.output()) == read_late.end() ||
          !has(graph, Pass::kBackward, GraphStep::Kind::kTake, output))
        continue;
      graph.output_again = writer_.program().buffer(
          graph.graph().name + std::to_string(graph.layer) + ".output.again",
          writer_.program().size_of(graph.output()), step_.shape.storage(), kWorkspace,
          step_.within_pass());
    }
}

const WeightBuffers* StageBuffers::word_embedding_to_reduce() const {
  const bool both_ends = shared_embedding().tokens != kNone && shared_head().loss != kNone;
  const bool shares = ends_share_words(step_.model) && !both_ends && words_;
  return shares && !words_->frozen ? &*words_ : nullptr;
}

/// What stays in the allocator's hands, though no tensor of the model lies in it.
void StageBuffers::declare_held_by_libraries() {
  const Dtype dtype = step_.shape.storage();
  const auto resident = [&](const char* name, Bytes size) {
    return writer_.program().resident(name, size, dtype, kCommunication, AtStart::kNothing);
  };
  if (step_.traits.gemm_workspace > Bytes(0))
    writer_.program().resident("gemm_workspace", step_.traits.gemm_workspace, dtype, kWorkspace,
                               AtStart::kNothing);
  if (!step_.keeps_gather_buffers()) return;
  const Bytes whole(step_.shape.tokens() * step_.model.hidden_size * size_of(dtype));
  gathered_input_ = resident("gathered_input", whole);
  gathered_gradient_ = resident("gathered_gradient", whole);
}

/// One tensor serves all trained matrices of a shape, also those of several experts.
void StageBuffers::declare_stand_in_gradients() {
  const auto is_product = [](const KernelCall& call) {
    return call.kernel.kind == KernelKind::kGemmWgrad;
  };
  std::set<std::pair<std::int64_t, std::int64_t>> shapes;
  for (const ChunkBuffers& chunk : chunks())
    for (const GraphInstance& instance : chunk.graphs) {
      const OperatorGraph& graph = instance.graph();
      for (const Operator& op : graph.operators) {
        if (std::ranges::none_of(op.wgrad, is_product)) continue;
        const WeightShape& matrix = graph.weights[op.weights.front()].shape;
        shapes.emplace(matrix.rows, matrix.columns);
      }
    }
  std::int64_t elements = 0;
  for (const auto& [rows, columns] : shapes) elements += rows * columns;
  if (elements == 0) return;
  const Dtype dtype = step_.shape.storage();
  writer_.program().resident("stand_in_gradients", Bytes(elements * size_of(dtype)), dtype,
                             kWorkspace, AtStart::kNothing);
}

bool StageBuffers::counts_gradients() const {
  return std::ranges::any_of(weights_, [](const WeightBuffers& weights) {
    return !weights.counted_elsewhere && weights.count() > 0 &&
           weights.home != WeightHome::kExperts;
  });
}

/// The optimizer's fp32 moments, and an fp32 copy of 16-bit weights (Rajbhandari et al. 2020,
/// section 3.1: K = 12 with Adam). Under ZeRO-1 of this rank's share only.
void StageBuffers::declare_optimizer() {
  const std::int64_t count = updated();
  const auto resident = [&](const char* name, std::int64_t bytes, Dtype dtype,
                            BufferCategory category, AtStart at_start) {
    return writer_.program().resident(name, Bytes(bytes), dtype, category, at_start);
  };
  if (step_.has_master_copy())
    optimizer_.master = on_host_from(
        Offload::kOptimizer,
        resident("optimizer.master", 4 * count, Dtype::kFp32, kOptimizerState, AtStart::kKept));
  if (step_.optimizer.moments > 0)
    optimizer_.moments = on_host_from(
        Offload::kOptimizer, resident("optimizer.moments", 4 * step_.optimizer.moments * count,
                                      Dtype::kFp32, kOptimizerState, AtStart::kKept));
  if (step_.traits.grad_norm_clip) {
    gradient_norm_ =
        declare_scalar("gradient_norm", counts_gradients() ? AtStart::kNothing : AtStart::kZero);
    writer_.program().facts().gradient_norm = gradient_norm_;
    if (step_.has_expert_grid())
      expert_norm_ = declare_scalar("gradient_norm.experts",
                                    has_experts() ? AtStart::kNothing : AtStart::kZero);
  }
  // nanotron's gather of the updated weights: a flat copy of all and one of the own share.
  if (step_.has_accumulation_copy() && step_.shards_optimizer()) {
    const Dtype dtype = step_.weight_dtype();
    resident("parameter_gather.all", parameters() * size_of(dtype), dtype, kCommunication,
             AtStart::kNothing);
    resident("parameter_gather.share", count * size_of(dtype), dtype, kCommunication,
             AtStart::kNothing);
  }
}

}  // namespace stepcast
