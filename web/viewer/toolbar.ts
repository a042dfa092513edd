/** The bar above the diagram: the search, the filters, and buttons for the functions that also have keys. */
import type { Picture } from '../../src/lab/visualization/picture.ts'
import { element, requireElement, requireElementOf } from './element.ts'
import type { State, Store } from './state.ts'
import type { RunNavigation } from './navigation.ts'

export function createToolbar(
  picture: Picture,
  store: Store,
  steps: RunNavigation,
  onTheme: () => void,
): (state: State, count: number) => void {
  const search = requireElementOf('.search input', HTMLInputElement)
  search.addEventListener('input', () => store.change({ query: search.value }))
  const topics = [...picture.topics, 'operation'].map((topic) => {
    const button = element('button', topic === 'operation' ? 'operations' : topic)
    button.type = 'button'
    button.dataset['tone'] = topic
    button.addEventListener('click', () => {
      const hiddenTopics = new Set(store.state.hiddenTopics)
      if (!hiddenTopics.delete(topic)) hiddenTopics.add(topic)
      store.change({ hiddenTopics })
    })
    return [topic, button] as const
  })
  requireElement('.topics').replaceChildren(...topics.map(([, button]) => button))

  const acts: Readonly<Record<string, () => void>> = {
    back: () => steps.step(-1, false),
    on: () => steps.step(1, false),
    in: () => steps.zoom(0.5),
    out: () => steps.zoom(2),
    all: () => steps.showAll(),
  }
  requireElement('.steps').addEventListener('click', ({ target }) =>
    acts[(target as HTMLElement).dataset['act'] ?? '']?.(),
  )
  requireElement('header .problem').addEventListener('click', () => steps.goToProblem(0))
  requireElement('#help').addEventListener('click', () => requireElementOf('dialog', HTMLDialogElement).showModal())
  requireElement('#theme').addEventListener('click', toggleTheme)
  new MutationObserver(onTheme).observe(document.documentElement, { attributeFilter: ['data-theme'] })

  return ({ hiddenTopics, query, lanes }, count) => {
    for (const [topic, button] of topics) button.ariaPressed = String(!hiddenTopics.has(topic))
    const isFiltered = query !== '' || lanes.size > 0 || hiddenTopics.size > 0
    requireElement('.matches').textContent = isFiltered ? `${count} events` : ''
  }
}

export function toggleTheme(): void {
  const { documentElement: root } = document
  const isDark = root.dataset['theme'] ?? (matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light')
  root.dataset['theme'] = isDark === 'dark' ? 'light' : 'dark'
}
