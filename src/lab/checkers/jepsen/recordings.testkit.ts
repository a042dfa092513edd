/**
 * Reads histories that other projects recorded, with the verdicts of their authors. They lie beside the checkout, never
 * in it.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { ModelName } from './validate-responses.ts'
import type { Format } from './events.ts'

const SHARED = Array.from({ length: 9 }, (_, up) => `${'../'.repeat(up)}shared/data/histories/`)
  .map((path) => fileURLToPath(new URL(path, import.meta.url)))
  .find((path) => existsSync(path))
/** Why the recorded histories cannot be read; false if they can. */
export const missingRecordings: string | false =
  SHARED === undefined ? 'the recorded histories are not beside the checkout' : false

export type Recording = {
  readonly file: string
  readonly text: string
  readonly format: Format
  readonly model: ModelName
  readonly expected: 'yes' | 'no'
}

/** Every file of a folder of the shared histories, with the verdict that its authors gave it. */
export function* recordings(): Generator<Recording, void> {
  for (const { file, ...known } of files()) yield { file, text: readFileSync(`${SHARED}${file}`, 'utf8'), ...known }
}

function* files(): Generator<Omit<Recording, 'text'>, void> {
  const verdicts = readFileSync(`${SHARED}jepsen-etcd/VERDICTS`, 'utf8').trim().split('\n')
  for (const line of verdicts) {
    const [name, verdict] = line.split(' ')
    const expected = verdict === 'linearizable' ? 'yes' : 'no'
    yield { file: `jepsen-etcd/${name}`, format: 'jepsen-log', model: 'cas-register', expected }
  }
  for (const name of readdirSync(`${SHARED}kv`))
    yield { file: `kv/${name}`, format: 'edn', model: 'kv', expected: name.includes('-ok') ? 'yes' : 'no' }
  for (const folder of ['good', 'bad']) {
    for (const name of readdirSync(`${SHARED}knossos-cas-register/${folder}`)) {
      const file = `knossos-cas-register/${folder}/${name}`
      yield { file, format: 'edn', model: 'cas-register', expected: folder === 'good' ? 'yes' : 'no' }
    }
  }
}
