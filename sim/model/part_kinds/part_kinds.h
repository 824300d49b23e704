// The kinds that a model's parts are of, one file each. To add one: its file, its declaration here,
// and a row in part_kinds.cpp.
#pragma once

#include <span>
#include <string_view>

#include "sim/base/json_fields.h"
#include "sim/model/composition.h"
#include "sim/model/layers/graph_builder.h"

namespace stepcast {

struct PartKind {
  std::string_view name;
  /// Reads what is the kind's own of a part, and returns what appends it to a graph.
  PartBuild (*read)(Fields& fields, Problems& problems);
  std::string_view description;
};
std::span<const PartKind> part_kinds();

/// Reads "image": [channels, height, width], of a part that begins with images. Nothing where it
/// has none.
std::optional<Flow> read_image(Fields& fields);
/// What a part of one input reads: what comes to it, else the images that it begins with. Throws
/// Error(kInput) where it has neither, or both.
Flow only_input(GraphBuilder& graph, const std::vector<Flow>& inputs,
                const std::optional<Flow>& image = {});

/// Returns a row for each sample: its first token, or the means of its planes.
Flow add_summary(GraphBuilder& graph, const Flow& flow);
/// What classes of `count` things in each sample are off by.
void add_loss_of_classes(GraphBuilder& graph, TensorId logits, std::int64_t count,
                         std::int64_t classes);

PartBuild read_convolutions(Fields& fields, Problems& problems);
PartBuild read_classifier(Fields& fields, Problems& problems);
PartBuild read_regression(Fields& fields, Problems& problems);
PartBuild read_contrastive(Fields& fields, Problems& problems);
PartBuild read_u_net(Fields& fields, Problems& problems);
PartBuild read_pyramid(Fields& fields, Problems& problems);
PartBuild read_detector(Fields& fields, Problems& problems);
PartBuild read_patches(Fields& fields, Problems& problems);
PartBuild read_embedding(Fields& fields, Problems& problems);
PartBuild read_transformer(Fields& fields, Problems& problems);
PartBuild read_lm_head(Fields& fields, Problems& problems);
PartBuild read_dense(Fields& fields, Problems& problems);
PartBuild read_sound_convolutions(Fields& fields, Problems& problems);
PartBuild read_audio(Fields& fields, Problems& problems);
PartBuild read_conformer(Fields& fields, Problems& problems);
PartBuild read_ctc_head(Fields& fields, Problems& problems);

}  // namespace stepcast
