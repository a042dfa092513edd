/** The fixed parts of the page. This text contains nothing of the run. */
export const SKELETON = `
<header>
  <h1></h1>
  <p class="verdict"></p>
  <button class="problem" type="button" title="Show it (p)"></button>
  <p class="facts"></p>
  <button class="icon" id="theme" type="button" aria-label="Light or dark (t)" title="Light or dark (t)">◐</button>
  <button class="icon" id="help" type="button" aria-label="Keys (?)" title="Keys (?)">?</button>
</header>
<details class="whole" open>
  <summary>The whole run</summary>
  <div></div>
</details>
<div class="tools">
  <label class="search">
    <input type="search" placeholder="Search: put k1 S2" aria-label="Search" spellcheck="false" autocomplete="off">
    <kbd>/</kbd>
  </label>
  <output class="matches"></output>
  <div class="topics" role="group" aria-label="What is shown"></div>
  <span class="grow"></span>
  <div class="steps" role="group" aria-label="Time">
    <button type="button" data-act="back" aria-label="Previous event (←)" title="Previous event (←)">←</button>
    <output class="now"></output>
    <button type="button" data-act="on" aria-label="Next event (→)" title="Next event (→)">→</button>
    <button type="button" data-act="out" aria-label="Show more time (−)" title="Show more time (−)">−</button>
    <button type="button" data-act="in" aria-label="Show less time (+)" title="Show less time (+)">+</button>
    <button type="button" data-act="all" title="The whole run (0)">all</button>
  </div>
</div>
<canvas class="overview" aria-hidden="true"></canvas>
<main>
  <section class="diagram" aria-label="Space-time diagram">
    <div class="lanes"></div>
    <canvas tabindex="0" role="img"></canvas>
    <div class="tip" hidden></div>
  </section>
  <section class="list" role="listbox" tabindex="0" aria-label="Events"><div class="rows"></div></section>
  <aside>
    <section class="event"></section>
    <section class="problems"></section>
    <section class="servers"></section>
    <section class="logs"></section>
  </aside>
</main>
<dialog>
  <h2>Keys</h2>
  <dl>
    <dt><kbd>←</kbd> <kbd>→</kbd></dt><dd>previous, next event of those that are shown</dd>
    <dt><kbd>shift</kbd> <kbd>←</kbd> <kbd>→</kbd></dt><dd>previous, next change of role, fault or problem</dd>
    <dt><kbd>p</kbd></dt><dd>next problem</dd>
    <dt><kbd>+</kbd> <kbd>−</kbd> <kbd>0</kbd></dt><dd>less time, more time, the whole run; so does the wheel</dd>
    <dt><kbd>/</kbd> <kbd>esc</kbd></dt><dd>search, and show everything again</dd>
    <dt><kbd>t</kbd></dt><dd>light or dark</dd>
  </dl>
  <p>Drag to move in time. A click on a process shows only what touches it.</p>
  <form method="dialog"><button>Close</button></form>
</dialog>`
