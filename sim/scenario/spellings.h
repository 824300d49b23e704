// The other names by which users know the files of the library.
#pragma once

#include <string>

#include "sim/scenario/resolve.h"

namespace stepcast {

/// Returns the library's name for `name`, which may be in another case, a GPU ("H100"), a cloud
/// instance type ("p5.48xlarge") or a model on the Hugging Face Hub ("Qwen/Qwen3-32B"). Returns
/// `name` itself if it is none of these, or if it is a path that exists in `folder`.
std::string library_name(const std::string& name, const Library& library, ShippedFile kind,
                         const std::string& folder = "");

/// Returns the shipped topology of a cloud's instance type, or "". The type may also be named with
/// its provider ("aws-p5.48xlarge"), or by its short name alone ("p5").
std::string topology_of_instance(const std::string& name);

/// Returns the name of a shipped topology whose GPU is called `device`, or "".
std::string usual_topology_of(const std::string& device, const Library& library);

}  // namespace stepcast
