#include "sim/apps/interop/exporters/python_parts.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kExportedScripts[] = {
#include "exported_scripts.inc"
};

}  // namespace

std::string python_part(std::string_view name, ScriptValues values) {
  return script_text(kExportedScripts, name, values);
}

}  // namespace stepcast
