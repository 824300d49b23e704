#include "sim/html/pages/explorer_page.h"

#include <string_view>

#include "sim/html/pages/page.h"

namespace stepcast {
namespace {

// The key stands behind the # of the address, which browsers keep to themselves. It moves to the
// tab's own storage, so that what remains there can be sent to others: the choices.
constexpr std::string_view kScript = R"js(
"use strict";
const address = new URLSearchParams(location.hash.slice(1));
if (address.has("key")) sessionStorage.setItem("key", address.get("key"));
address.delete("key");
const chosen = Object.fromEntries(address);
const answer = document.getElementById("answer"), status = document.getElementById("status");
const form = document.getElementById("controls");
let asking = false, again = false;

function keep() {
  history.replaceState(null, "", "#" + new URLSearchParams(chosen));
}

function control({ field, label, values, chosen: own }) {
  const box = document.createElement("label"), name = document.createElement("span");
  const slider = document.createElement("input"), said = document.createElement("output");
  const at = values.indexOf(chosen[field]);
  name.textContent = label;
  slider.type = "range";
  slider.min = 0;
  slider.max = values.length - 1;
  slider.value = at < 0 ? own : at;
  const say = () => {
    said.textContent = values[slider.value];
    slider.setAttribute("aria-valuetext", values[slider.value]);
  };
  say();
  slider.addEventListener("input", () => {
    say();
    if (Number(slider.value) === own) delete chosen[field];
    else chosen[field] = values[slider.value];
    keep();
    ask();
  });
  box.append(name, slider, said);
  return box;
}

function show(page) {
  const read = new DOMParser().parseFromString(page, "text/html");
  document.title = read.title;
  answer.replaceChildren(...read.querySelector("main").childNodes);
}

async function ask() {
  if (asking) {
    again = true;
    return;
  }
  asking = true;
  do {
    again = false;
    status.textContent = "simulating";
    try {
      const response = await fetch("/ask", {
        method: "POST",
        headers: { "Content-Type": "application/json", "X-Stepcast-Key": sessionStorage.getItem("key") || "" },
        body: JSON.stringify({ choices: chosen }),
      });
      if (!response.ok) throw new Error(await response.text());
      const said = await response.json();
      if (form.childElementCount === 0) {
        // An address may be of another scenario.
        const known = said.controls.map(({ field }) => field);
        const strange = Object.keys(chosen).filter((field) => !known.includes(field));
        for (const field of strange) delete chosen[field];
        keep();
        again = again || strange.length > 0;
        form.append(...said.controls.map(control));
      }
      status.textContent = said.message;
      answer.classList.toggle("old", said.page === "");
      if (said.page !== "") show(said.page);
    } catch (error) {
      status.textContent = error instanceof TypeError ? "stepcast serve has ended" : error.message;
      answer.classList.add("old");
    }
  } while (again);
  asking = false;
}

keep();
ask();
)js";

}  // namespace

std::string explorer_page(const std::string& nonce) {
  return page_with_script("stepcast",
                          "<form id=\"controls\" aria-label=\"plan and cluster\"></form>\n"
                          "<p id=\"status\" role=\"status\"></p>\n<div id=\"answer\"></div>\n",
                          std::string(kScript), nonce);
}

}  // namespace stepcast
