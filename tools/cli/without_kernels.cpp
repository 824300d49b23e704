// The commands that run kernels, in a build that leaves kernels out.
#include "sim/base/error.h"
#include "tools/cli/commands.h"
#include "tools/cli/live/collective_live.h"
#include "tools/cli/live/live_tune.h"

namespace stepcast::cli {
namespace {

Error needs_kernels(const std::string& command) {
  return {ErrorKind::kUnsupported,
          "stepcast " + command +
              " runs kernels, which this build does not include; build them with `tools/quickstart "
              "--kernels` in the stepcast sources"};
}

std::function<int()> refuse(Options& options, const std::string& command) {
  options.ignore_others();
  return [command]() -> int { throw needs_kernels(command); };
}

}  // namespace

void add_live(Options& options, std::function<int()>& run) { run = refuse(options, "live"); }
void add_methods(Options& options, std::function<int()>& run) { run = refuse(options, "methods"); }
void add_profile(Options& options, std::function<int()>& run) { run = refuse(options, "profile"); }

int refuse_live(const Failure& failure, bool /*local*/) { return say(failure); }

int tune_live(const LiveTuning& /*tuning*/) { throw needs_kernels("tune --live"); }

int run_live_sweep(const LiveSweep& /*sweep*/, const std::string& /*op*/,
                   const std::vector<std::int64_t>& /*sizes*/, bool /*json*/) {
  throw needs_kernels("collective --live");
}

}  // namespace stepcast::cli
