/**
 * Simulates a cache in front of a database, first with a bug and then fixed. If a read's response arrives after that of
 * a concurrent write, the cache reverts to the stale value unless it compares versions.
 */
import { createServer } from 'node:http'
import { lab, type Scene } from 'skein/lab'

type Entry = { version: number; value: string }

/** Returns the stored value, after storing the new one if the URL contains one. */
function database(): void {
  let entry: Entry = { version: 0, value: 'nothing' }
  createServer((request, response) => {
    const value = request.url?.slice(1) ?? ''
    if (value !== '') entry = { version: entry.version + 1, value }
    response.end(JSON.stringify(entry))
  }).listen(80)
}

const ask = async (value = ''): Promise<Entry> => (await fetch(`http://database/${value}`)).json() as Promise<Entry>

/** Caches a value for 5 ms. */
function cache(comparesVersions: boolean): { read: () => Promise<string>; write: (value: string) => Promise<void> } {
  let known: Entry = { version: -1, value: '' }
  let freshUntil = 0
  const keep = (entry: Entry): string => {
    if (!comparesVersions || entry.version > known.version) known = entry
    freshUntil = Date.now() + 5
    return known.value
  }
  return {
    read: async () => (Date.now() < freshUntil ? known.value : keep(await ask())),
    write: async (value) => void keep(await ask(value)),
  }
}

const scenario = (comparesVersions: boolean) => async (world: Scene) => {
  world.process('database', database)
  await world.sleep(10)
  const { read, write } = cache(comparesVersions)
  const seen = lab.observe()
  const client = async (name: string): Promise<void> => {
    for (let n = 0; n < 30; n++) {
      await world.sleep(3 * Math.random())
      if (Math.random() < 0.3) await seen.write(name, 'entry', `${name}${n}`, () => write(`${name}${n}`))
      else await seen.read(name, 'entry', read)
    }
  }
  await seen.write('setup', 'entry', 'first', () => write('first'))
  await Promise.all(['ann', 'bob', 'eve'].map(client))
  return seen.problem()
}

const checks = { linearizable: (problem: string) => problem }
await lab
  .simulate(scenario(false), { seeds: 100, checks })
  .catch((error: Error) => console.log(`wrong: ${error.message}`))
const { seeds } = await lab.simulate(scenario(true), { seeds: 100, checks })
console.log(`right: linearizable with ${seeds} seeds`)
