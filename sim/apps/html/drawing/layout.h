// Where everything of a drawing stands: switches by level on top, nodes with NICs, switches and
// GPUs below, what is left out as a number beside it.
#pragma once

#include <cstdint>
#include <map>

#include "sim/apps/html/drawing/selection.h"
#include "sim/apps/html/drawing/svg.h"

namespace stepcast {

// Pixels.
inline constexpr int kMargin = 24;
inline constexpr int kBoxStep = 52;     ///< from one GPU of a row to the next
inline constexpr int kSwitchStep = 76;  ///< from one switch of a level to the next

/// How far an arc between two boxes of a row bulges, `steps` boxes apart. Between switches, which
/// have their arcs above, it is half of that.
int bulge(std::int64_t steps);

struct Place {
  Point top;  ///< middle of the upper edge
  int height = 0;
};

struct DrawingLayout {
  std::map<std::uint32_t, Place> places;  ///< of the vertices that are drawn
  Svg nodes;                              ///< what lies below the links
  Svg boxes;                              ///< what lies above them, with its texts
  int width = 0;
  int bottom = 0;  ///< of the nodes
};

DrawingLayout lay_out(const NetworkSurvey& survey, const Selection& selection);

}  // namespace stepcast
