#include "sim/capture/source_location.h"

namespace stepcast {

bool SourceLocation::has_path(std::string_view part) const {
  return file.find(part) != std::string::npos || library_file.find(part) != std::string::npos;
}

SourceLocation parse_source_location(const std::string& text) {
  // Separates the location in the user's code from the location inside a library. The separator is
  // part of the capture file format, and must match LIBRARY_MARK in the recorder's call_site.py.
  constexpr std::string_view kLibraryMark = " (in ";
  const std::size_t mark = text.find(kLibraryMark);
  const std::string own = text.substr(0, mark);
  const std::size_t colon = own.rfind(':');
  SourceLocation location{.text = text, .file = own.substr(0, colon)};
  if (colon != std::string::npos) location.line = own.substr(colon + 1);
  if (mark != std::string::npos) {
    const std::string library = text.substr(mark + kLibraryMark.size());
    location.library_file = library.substr(0, library.rfind(':'));
  }
  return location;
}

}  // namespace stepcast
