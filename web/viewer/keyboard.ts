/** Handles the keyboard. */
import { requireElementOf } from './element.ts'
import type { Store } from './state.ts'
import type { RunNavigation } from './navigation.ts'
import { toggleTheme } from './toolbar.ts'

export function bindKeys(store: Store, steps: RunNavigation): void {
  const search = requireElementOf('.search input', HTMLInputElement)
  const clear = (): void => {
    search.value = ''
    search.blur()
    store.change({ query: '', lanes: new Set(), hiddenTopics: new Set() })
  }
  const acts: Readonly<Record<string, (event: KeyboardEvent) => void>> = {
    ArrowLeft: ({ shiftKey }) => steps.step(-1, shiftKey),
    ArrowRight: ({ shiftKey }) => steps.step(1, shiftKey),
    ArrowUp: ({ shiftKey }) => steps.step(-1, shiftKey),
    ArrowDown: ({ shiftKey }) => steps.step(1, shiftKey),
    p: () => steps.nextProblem(),
    '+': () => steps.zoom(0.5),
    '=': () => steps.zoom(0.5),
    '-': () => steps.zoom(2),
    '0': () => steps.showAll(),
    '/': () => search.focus(),
    Escape: clear,
    t: toggleTheme,
    '?': () => requireElementOf('dialog', HTMLDialogElement).showModal(),
  }
  document.addEventListener('keydown', (event) => {
    const isTyping = event.target === search
    if (event.ctrlKey || event.metaKey || event.altKey || requireElementOf('dialog', HTMLDialogElement).open) return
    if (isTyping && event.key !== 'Escape' && event.key !== 'Enter') return
    if (event.key === 'Enter' && isTyping) {
      search.blur()
      return steps.step(1, false)
    }
    // A focused input, such as the summary's time slider, keeps its arrow keys.
    if (event.target instanceof HTMLInputElement && event.key.startsWith('Arrow')) return
    const act = acts[event.key]
    if (act === undefined) return
    event.preventDefault()
    act(event)
  })
}
