/** The viewer's state store. Subscribers are notified once per animation frame. */
import type { EventFilter } from './filter.ts'

export type State = EventFilter & {
  /** The part of the run that the diagram shows. */
  readonly fromMs: number
  readonly toMs: number
  /** The index of the selected event. Everything else shows the state at its time. */
  readonly cursor: number
  readonly hover: number | undefined
  /** The selected problem, whose operations are marked. */
  readonly problem: number
}

export interface Store {
  readonly state: State
  change(changes: Partial<State>): void
  onChange(listener: (changed: ReadonlySet<keyof State>) => void): void
}

export function createStore(first: State): Store {
  let state = first
  const listeners: ((changed: ReadonlySet<keyof State>) => void)[] = []
  let changed = new Set<keyof State>()
  const notify = (): void => {
    const changedKeys = changed
    changed = new Set()
    for (const listener of listeners) listener(changedKeys)
  }
  return {
    get state() {
      return state
    },
    change(changes) {
      if (changed.size === 0) requestAnimationFrame(notify)
      for (const name of Object.keys(changes) as (keyof State)[]) changed.add(name)
      state = { ...state, ...changes }
    },
    onChange: (listener) => void listeners.push(listener),
  }
}
