// The kinds of model parts, one per file. To add a kind, write its file, declare it here, and add a
// row in part_kinds.cpp.
#pragma once

#include <span>
#include <string_view>

#include "sim/base/json_fields.h"
#include "sim/model/composition.h"
#include "sim/model/layers/graph_builder.h"

namespace stepcast {

struct PartKind {
  std::string_view name;
  /// Reads the fields specific to this kind, and returns the function that appends the part.
  PartBuild (*read)(Fields& fields, Problems& problems);
  std::string_view description;
};
std::span<const PartKind> part_kinds();

/// Reads "image": [channels, height, width] of an input part. Returns nothing if it is absent.
std::optional<Flow> read_image(Fields& fields);
/// Returns the only input of a part: the output of another part, or else its images. Throws
/// Error(kInput) if it has neither or both.
Flow only_input(GraphBuilder& graph, const std::vector<Flow>& inputs,
                const std::optional<Flow>& image = {});

/// Returns one row per sample: its first token, or the means of its feature maps.
Flow add_summary(GraphBuilder& graph, const Flow& flow);
/// Appends the classification loss for `count` predictions per sample.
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
