#include "sim/apps/fit/calibration/shipped/library_edit.h"

#include <filesystem>

#include "sim/base/file_io.h"
#include "sim/base/input_guard.h"
#include "sim/base/output/file_set.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"

namespace stepcast {

LibraryEdit::File& LibraryEdit::file_of(const std::string& place) {
  const std::string name = place.substr(0, place.find(' '));
  if (const auto known = files_.find(name); known != files_.end()) return known->second;
  if (name.find("..") != std::string::npos)
    throw Error(ErrorKind::kInput, "\"" + name + "\" is outside the library; remove the ..");
  std::string path = library_.root + "/" + name;
  for (const std::string& folder : library_.further)
    if (!std::filesystem::exists(path)) path = folder + "/" + name;
  File file{.path = path, .text = read_text_file(path, kMaxJsonBytes)};
  return files_[name] = std::move(file);
}

JsonValue LibraryEdit::at(const std::string& place) {
  const File& file = file_of(place);
  JsonValue value = parse_json(file.text, file.path).root();
  const std::string keys = place.substr(std::min(place.find(' '), place.size() - 1) + 1);
  for (const std::string& key : split_at(keys, ".")) {
    std::optional<JsonValue> inner = value.member(key);
    const std::vector<JsonValue> elements = value.elements();
    for (std::size_t i = 0; i < elements.size(); ++i)
      if (key == std::to_string(i)) inner = elements[i];
    if (!inner)
      throw Error(ErrorKind::kInput, {value.problem("has no \"" + key + "\", which the place \"" +
                                                    place + "\" names")});
    value = *inner;
  }
  return value;
}

void LibraryEdit::set(const std::string& place, const std::string& value) {
  const std::string text = at(place).document_with(value);
  File& file = file_of(place);
  file.changed |= std::exchange(file.text, text) != text;
}

std::vector<std::string> LibraryEdit::write(const std::string& folder) const {
  std::vector<std::string> paths;
  FileSet edited;
  for (const auto& [name, file] : files_) {
    if (!file.changed) continue;
    const std::filesystem::path path = folder.empty() ? file.path : folder + "/" + name;
    edited.add_folder(path.parent_path());
    allow_update(path);
    edited.add(path, file.text);
    paths.push_back(path);
  }
  edited.commit();
  return paths;
}

std::string scaled_figure(const JsonValue& figure, double factor, int digits) {
  if (figure.is_array()) {
    std::string list;
    for (const JsonValue& element : figure.elements())
      list += (list.empty() ? "" : ", ") + scaled_figure(element, factor, digits);
    return "[" + list + "]";
  }
  const std::string quantity = figure.as_string().value_or("");
  char* unit = nullptr;
  const double number = figure.as_number().value_or(std::strtod(quantity.c_str(), &unit));
  if (!figure.is_number() && unit == quantity.c_str())
    throw Error(
        ErrorKind::kInput,
        {figure.problem("= " + figure.excerpt() + " must be a number or a quantity to be fitted")});
  const std::string text = number_text(std::stod(printed("%.*g", digits, number * factor)));
  return figure.is_number() ? text : "\"" + text + unit + "\"";
}

}  // namespace stepcast
