#include "sim/engine/prepared_job.h"

#include <utility>

#include "sim/base/error.h"
#include "sim/engine/alike_programs.h"
#include "sim/engine/known_channels.h"

namespace stepcast {
namespace {

std::vector<ProgramIndex> index_programs(const Job& job,
                                         const std::vector<std::uint32_t>& first_alike) {
  std::vector<ProgramIndex> result;
  result.reserve(job.programs.size());
  for (std::uint32_t id = 0; id < job.programs.size(); ++id)
    if (first_alike[id] == id)
      result.emplace_back(job.programs[id]);
    else
      result.emplace_back(job.programs[id], job.programs[id].calls, result[first_alike[id]]);
  return result;
}

const Job& checked(const Job& job, const Fabric& fabric, const SimulateOptions& options) {
  STEPCAST_CHECK(options.slowdown.empty() || options.slowdown.size() == job.ranks.size(),
                 "one slowdown per rank");
  STEPCAST_CHECK(options.start.empty() || options.start.size() == job.ranks.size(),
                 "one start per rank");
  STEPCAST_CHECK(options.processor.empty() || (options.processor.size() == job.ranks.size() &&
                                               options.folding == Folding::kOff),
                 "one processor per rank, and nothing folded");
  STEPCAST_CHECK(static_cast<std::int64_t>(job.ranks.size()) <= fabric.num_gpus(),
                 "more ranks than GPUs in the fabric");
  return job;
}

}  // namespace

PreparedJob::PreparedJob(const Job& the_job, const Fabric& the_fabric, SimulateOptions the_options,
                         bool allow_closed_form)
    : job(checked(the_job, the_fabric, the_options)),
      fabric(the_fabric),
      options(std::move(the_options)),
      first_alike(stepcast::first_alike(job)),
      programs(index_programs(job, first_alike)),
      ops(job.programs, first_alike),
      shared_channels(options.known_channels
                          ? options.known_channels->find(job, programs, ops, fabric, options)
                          : std::make_shared<const JobChannels>(
                                find_channels(job, programs, ops, fabric, options))),
      channels(*shared_channels),
      folded(channels, job, programs, first_alike, fabric,
             allow_closed_form && options.fidelity == Fidelity::kFluid),
      shortened(options.fidelity == Fidelity::kFluid && options.processor.empty()
                    ? shorten(job, programs, folded)
                    : std::nullopt) {}

}  // namespace stepcast
