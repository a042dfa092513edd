/** An in-memory store, for pages without access to persistent storage. */
import type { Store } from './types.ts'

export function createMemoryStore(): Store {
  const records = new Map<string, string>()
  return {
    kept: 'memory',
    load: (done) => done(new Map(records)),
    commit(changes, done) {
      for (const [name, text] of changes) {
        if (text === undefined) records.delete(name)
        else records.set(name, text)
      }
      done(true)
    },
    clear(done) {
      records.clear()
      done()
    },
    close: (done) => done(),
  }
}
