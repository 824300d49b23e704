#include "tools/cli/profile/profile_overlap.h"

#include <map>
#include <set>

#include "kernels/gpu_profiler/opened_gpu.h"
#include "kernels/gpu_profiler/overlap_bench.h"
#include "sim/base/answer/plain_answer.h"
#include "sim/base/json_writer.h"
#include "sim/base/named_by.h"
#include "sim/base/output/output_path.h"
#include "sim/base/printed.h"
#include "sim/topology/generation.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/output.h"
#include "tools/cli/common/stack_file.h"
#include "tools/cli/profile_files.h"

namespace stepcast::cli {
namespace {

/// Of NCCL's collectives and messages; the numbers of channels that are asked for come to them.
NeighbourSms sms_of(const TransferChannels& channels) {
  std::set<int> reductions = {4, 8, 16, 24, 32}, messages = {2, 4, 8};
  reductions.insert(channels.collective);
  messages.insert(channels.message);
  return {{reductions.begin(), reductions.end()}, {messages.begin(), messages.end()}};
}

std::string rate_text(const RateBeside& beside) {
  return beside.rate > 0 ? printed("%8.1f %%", 100 * beside.rate) : "         -";
}

std::string table(const OverlapRun& run, const GpuFacts& gpu) {
  std::string text = printed(
      "%s, %d SMs; kernel throughput overlapped with transfers, relative to running alone\n",
      gpu.name.c_str(), gpu.num_sms);
  text += "GEMM          " + to_text(run.product) + "\n";
  text += "memory-bound  " + to_text(run.memory_bound) + "\n\n";
  text += "overlapped with             GEMM  memory-bound    bandwidth\n";
  for (const OverlapFigure& figure : run.figures)
    text += printed("%-22s%s    %s  %6.0f GB/s\n", to_text(figure.neighbour).c_str(),
                    rate_text(figure.product).c_str(), rate_text(figure.memory_bound).c_str(),
                    figure.bandwidth / 1e9);
  return text;
}

std::string slowdowns(const StackProfile& stack, const TransferChannels& channels) {
  return printed(
      "\ncollective with %d channels: collective_sms %.1f, collective_memory_share "
      "%.3f\nmessage with %d channels: p2p_sms %.1f\n",
      channels.collective, stack.collective_sms, stack.collective_memory_share, channels.message,
      stack.p2p_sms);
}

Figures overlap_figures(const OverlapFigure& figure) {
  const auto rate = [](const RateBeside& beside) -> Datum {
    if (beside.rate <= 0) return nullptr;
    return Figures{{"rate", beside.rate}, {"disagreement", beside.disagreement}};
  };
  return {{"neighbour", to_text(figure.neighbour)},
          {"product", rate(figure.product)},
          {"memory_bound", rate(figure.memory_bound)},
          {"bandwidth_bytes_per_s", figure.bandwidth}};
}

/// `stack` is null if the run has no slowdowns.
Answer overlap_answer(const OverlapRun& run, const GpuFacts& gpu, const StackProfile* stack,
                      const TransferChannels& channels) {
  Figures figures = {{"gpu", gpu.name},
                     {"sms", gpu.num_sms},
                     {"product", to_text(run.product)},
                     {"product_alone_s", run.product_alone},
                     {"memory_bound", to_text(run.memory_bound)},
                     {"memory_bound_alone_s", run.memory_bound_alone},
                     {"beside", list_of(run.figures, overlap_figures)},
                     {"channels", channels.collective},
                     {"p2p_channels", channels.message},
                     noted(run.notes)};
  if (stack != nullptr)
    figures.add({{"collective_sms", stack->collective_sms},
                 {"collective_memory_share", stack->collective_memory_share},
                 {"p2p_sms", stack->p2p_sms}});
  const std::string text = table(run, gpu) + (stack != nullptr ? slowdowns(*stack, channels) : "");
  return {.schema = "stepcast.overlap/2",
          .figures = figures,
          .rows = "beside",
          .document = verbatim_document("Overlap on " + gpu.name, text)};
}

constexpr const char* kOverlapSource = ", slowdowns measured by stepcast profile --overlap on ";

/// Returns the costs that the stack `name` has for single GPU generations, with the slowdowns of
/// `measured`.
std::map<std::string, StackProfile> slowed_generations(const std::string& name,
                                                       const StackProfile& measured,
                                                       const Library& library) {
  const auto text = [](const StackProfile& costs) {
    JsonWriter json;
    write_stack_profile(json, costs, "");
    return json.text();
  };
  std::map<std::string, StackProfile> by_generation;
  for (const GpuGeneration& generation : gpu_generations()) {
    StackProfile costs = load_stack(name, library, generation.name).profile;
    costs.collective_sms = measured.collective_sms;
    costs.collective_memory_share = measured.collective_memory_share;
    costs.p2p_sms = measured.p2p_sms;
    if (text(costs) != text(measured)) by_generation[generation.name] = costs;
  }
  return by_generation;
}

void write_stack(const OverlapArguments& arguments, const std::string& output, StackProfile stack,
                 const GpuFacts& gpu, const Library& library) {
  const auto by_generation = slowed_generations(arguments.stack, stack, library);
  stack.name = name_for_contents(output);
  const std::string source = "costs of " + arguments.stack + kOverlapSource + gpu.name;
  write_output(output, stack_file_text(arguments.stack, stack, source, library, by_generation),
               "stack with these slowdowns:");
}

}  // namespace

int measure_overlap_command(const OverlapArguments& arguments, const GpuChoice& choice,
                            const std::string& output, const FormatArguments& formats,
                            const TimingOptions& options) {
  if (!output.empty() && arguments.stack.empty())
    throw Error(ErrorKind::kUsage,
                "--overlap -o FILE writes a stack: use --stack to name the software stack profile "
                "to which the measured slowdowns are added");
  require_replaceable(output, "costs", {kOverlapSource});
  const Library library = find_library();
  StackProfile stack;
  if (!arguments.stack.empty())
    stack = named_by("--stack", [&] { return load_stack(arguments.stack, library).profile; });
  OpenedGpu gpu(load_profiler_module(), choice.number);
  const GpuFacts& facts = gpu.device().facts();
  const OverlapRun run =
      measure_overlap(gpu.device(), gpu.watch(), gpu.time(), sms_of(arguments.channels), options);
  for (const Note& note : run.notes) print_note(note, NoteLayout::kOneLine);
  const auto print_run = [&](const StackProfile* slowed) {
    print_answer(overlap_answer(run, facts, slowed, arguments.channels), formats,
                 {.is_long_work = true, .is_whole = true});
  };
  try {
    if (!run.broken.empty()) throw Error(ErrorKind::kLiveRank, run.broken);
    for (const std::string& line : set_slowdowns(run, facts.num_sms, arguments.channels, stack))
      print_note(warning_note("bounded_slowdown", line), NoteLayout::kOneLine);
  } catch (const Error&) {
    print_run(nullptr);  // The measurements are printed even if they give no slowdowns.
    throw;
  }
  print_run(&stack);
  if (!output.empty()) write_stack(arguments, output, stack, facts, library);
  return 0;
}

}  // namespace stepcast::cli
