// Where everything of a drawing stands: switches by level on top, nodes with NICs, switches and
// GPUs below, what is left out as a number beside it.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "sim/apps/html/drawing/svg.h"
#include "sim/topology/survey.h"

namespace stepcast {

// Which parts of a fabric are drawn, in rows from the core down to the GPUs.

/// Vertices side by side, and how many of their kind are left out.
struct Row {
  std::vector<std::uint32_t> vertices;
  std::int64_t left_out = 0;
  VertexKind kind{};  ///< of a level's first switch
};

struct DrawnNode {
  std::int64_t node = 0;
  Row nics, switches, gpus;
  std::size_t columns = 0;   ///< the GPUs lie in a grid, row by row; 0: side by side
  bool closed_rows = false;  ///< of a grid: a link joins the ends of a row
};

struct Selection {
  std::vector<Row> levels;  ///< [0]: switches that NICs are plugged into
  std::vector<DrawnNode> nodes;
  std::int64_t nodes_left_out = 0;  ///< between the last one and those before it
};

/// Where nodes are left out, that of the NIC `featured` is drawn instead of the first one.
Selection select_parts(const NetworkSurvey& survey, const Vertex& featured = {});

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
