/** The viewer's state store. Subscribers are notified once per animation frame. */
import type { Wanted } from './filter.ts'

export type State = Wanted & {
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
  onChange(hear: (changed: ReadonlySet<keyof State>) => void): void
}

export function createStore(first: State): Store {
  let state = first
  const hearers: ((changed: ReadonlySet<keyof State>) => void)[] = []
  let changed = new Set<keyof State>()
  const tell = (): void => {
    const told = changed
    changed = new Set()
    for (const hear of hearers) hear(told)
  }
  return {
    get state() {
      return state
    },
    change(changes) {
      if (changed.size === 0) requestAnimationFrame(tell)
      for (const name of Object.keys(changes) as (keyof State)[]) changed.add(name)
      state = { ...state, ...changes }
    },
    onChange: (hear) => void hearers.push(hear),
  }
}
