/** ReactiveX's `combineLatest` for async iterables. A source is read only while the consumer waits for a value. */
import { handleRejection } from '../../platform/base/index.ts'

type State = { readonly type: 'open' | 'done' } | { readonly type: 'failed'; readonly error: unknown }

/** Yields the newest value of each source, once all have one. It ends or fails with the first source that does. */
export function combineLatest(sources: Readonly<Record<string, AsyncIterable<unknown>>>): AsyncIterator<object> {
  const iterators = new Map(Object.entries(sources).map(([name, source]) => [name, source[Symbol.asyncIterator]()]))
  const idle = new Map(iterators)
  const latest = new Map<string, unknown>()
  let state: State = { type: 'open' }
  let hasNews = false
  let wake: (() => void) | undefined

  // `Promise.race` would leave one reaction per message on each quiet source.
  const read = async (name: string, iterator: AsyncIterator<unknown>): Promise<void> => {
    idle.delete(name)
    try {
      const step = await iterator.next()
      if (step.done === true) return end({ type: 'done' })
      latest.set(name, step.value)
      idle.set(name, iterator)
      hasNews = true
      return wake?.()
    } catch (error) {
      return end({ type: 'failed', error })
    }
  }
  const end = (outcome: State): void => {
    if (state.type === 'open') state = outcome
    wake?.()
  }
  const mustWait = (): boolean => state.type === 'open' && !(hasNews && latest.size === iterators.size)
  const changed = async (): Promise<void> => new Promise((resolve) => void (wake = resolve))

  return {
    async next() {
      for (const [name, iterator] of idle) void read(name, iterator)
      while (mustWait()) await changed()
      if (state.type === 'failed') throw state.error
      if (state.type === 'done') return { done: true, value: undefined }
      hasNews = false
      return {
        done: false,
        value: Object.fromEntries(Array.from(iterators.keys(), (name) => [name, latest.get(name)])),
      }
    },
    async return() {
      end({ type: 'done' })
      for (const iterator of iterators.values()) handleRejection(iterator.return?.())
      return { done: true, value: undefined }
    },
  }
}
