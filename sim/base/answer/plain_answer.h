// Small parts of answers that have several tables or a text with a fixed layout.
#pragma once

#include <cmath>
#include <functional>
#include <string>
#include <vector>

#include "sim/base/answer/answer.h"

namespace stepcast {

/// Returns `number`, or null for a NaN or an infinity, which JSON lacks.
inline Datum finite_or_null(double number) {
  return std::isfinite(number) ? Datum(number) : nullptr;
}

/// Returns an Answer::document that prints `text` unchanged. Only a page shows `title`. The text
/// must state the notes `explained`.
inline std::function<Document(Detail)> verbatim_document(const std::string& title,
                                                         const std::string& text,
                                                         const std::vector<Note>& explained = {}) {
  return [=](Detail detail) {
    Document document(detail);
    document.page_title(title);
    document.verbatim(text);
    for (const Note& note : explained) document.explains(note.code);
    return document;
  };
}

/// Returns the objects of all lists in `figures` as the rows of one CSV. The first column, "table",
/// has the key of each row's list.
inline std::vector<Figures> rows_of_lists(const Figures& figures) {
  std::vector<Figures> rows;
  for (const Figure& figure : figures.all())
    if (const std::vector<Datum>* const list = figure.value.list())
      for (const Datum& row : *list)
        if (row.object() != nullptr) rows.push_back({{"table", figure.key}, row});
  return rows;
}

}  // namespace stepcast
