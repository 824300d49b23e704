// Resolves alternative names, such as GPU names, cloud instance types and Hugging Face model names,
// to files in stepcast's library.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/scenario/resolve.h"

namespace stepcast {

struct DescribedGpu;

/// Resolves `name` to the name of a library file of the given `kind`. `name` may differ in letter
/// case, or be a GPU ("H100"), a cloud instance type ("p5.48xlarge") or a model on the Hugging Face
/// Hub ("Qwen/Qwen3-32B"). Returns `name` unchanged if nothing matches, or if it is a path that
/// exists in `folder`.
std::string library_name(const std::string& name, const Library& library, ShippedFile kind,
                         const std::string& folder = "");

struct CountedCluster {
  std::string cluster;
  std::int64_t gpus = 0;  ///< 0 if the name has no GPU count; `cluster` is then the unchanged name
};

/// Splits a name such as "4x3090", "H100 x8" or "16xaws-p5" into a topology name and a GPU count.
CountedCluster counted_cluster(const std::string& name, const Library& library);

/// If `name` is a PCIe card such as "t4" or "4090", returns the name of the built-in topology for a
/// machine with `gpus` such cards. Otherwise returns `name` unchanged.
std::string machine_for(const std::string& name, std::int64_t gpus, const Library& library);

/// If `name` is a PCIe card such as "4090" whose default topology has fewer than `gpus` cards,
/// returns the name of a larger topology with that card. Otherwise returns `name`.
std::string cluster_with_room(const std::string& name, std::int64_t gpus, const Library& library);

/// Returns the shipped topology of a cloud's instance type, or "". The type may also be named with
/// its provider ("aws-p5.48xlarge"), or by its short name alone ("p5").
std::string topology_of_instance(const std::string& name);

/// Returns the name of a shipped topology whose GPU is called `device`, or "".
std::string usual_topology_of(const std::string& device, const Library& library);

/// Checks the GPU aliases in the device file `file`. Each alias, together with the device's form
/// factor and memory size, must resolve to a topology with that device. Returns a warning for each
/// alias that does not. Throws Error if the file is invalid.
std::vector<Problem> alias_warnings(const std::string& file, const Library& library);

/// Checks the default topology (usual_cluster) of `gpu` if the GPU is defined by one of the user's
/// device files. Throws Error(kInput) if that topology cannot be read or has a different GPU. The
/// functions above apply this check when they resolve an alias to a topology.
void require_matching_cluster(const DescribedGpu& gpu, const Library& library);

/// Returns a hint to append to an error about an unknown name. For each of the user's device files
/// that is invalid or inconsistent, the hint gives the first problem. Returns "" if there is no
/// such file.
std::string device_files_hint(const Library& library);

}  // namespace stepcast
