// Recovers step times from the successive updates ("drawings") of a tqdm progress bar:
//
//    33%|███▎      | 20/60 [00:10<00:18,  2.20it/s]
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "sim/interop/importers/logs/step_series.h"

namespace stepcast {

struct BarDrawing {
  std::int64_t step = 0, total = 0;
  double elapsed = 0;           ///< the time since the bar started, in whole seconds
  double seconds_per_step = 0;  ///< tqdm's moving average; 0 before the first step
};

/// Parses one update of a tqdm bar. Returns nothing for other text, and for a bar that is labeled
/// as something other than training, such as "Loading checkpoint shards:".
std::optional<BarDrawing> parse_bar(std::string_view line);

/// Collects the updates of one progress bar, and starts over when its step counter restarts.
/// Ignores duplicate updates, which other nodes may write to the same log many steps later.
class ProgressBar {
 public:
  void add(const BarDrawing& drawing);

  /// Returns the seconds per step between consecutive updates of the bar.
  StepSeries& steps() { return current_.steps; }
  double elapsed() const { return current_.last.elapsed; }

 private:
  /// The bar's updates since its step counter last restarted.
  struct Count {
    StepSeries steps = {};
    BarDrawing last = {};
    double smoothed_steps = 0;  ///< tqdm's moving average of the steps between updates

    void add(const BarDrawing& drawing);
  };

  Count current_;
  /// The bar's updates before its step counter last restarted. They are restored if the apparent
  /// restart turns out to be delayed output from another node.
  Count interrupted_;
};

}  // namespace stepcast
