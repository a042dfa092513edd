/** Runs every example unchanged against an in-process cluster, and checks its output. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { startCluster } from '../support/cluster.testkit.ts'
import { EXAMPLES, LAB_EXAMPLES, play, TESTED_ELSEWHERE } from './examples.testkit.ts'
import { repository } from '../architecture/sources.ts'

const MAX_LINES = 60
/** A whole application, and a whole protocol, may be longer. */
const LONGER: Readonly<Record<string, number>> = {
  'fan-out.ts': 100,
  'fleet.ts': 150,
  'follow-the-sun.ts': 120,
  'invoicing.ts': 135,
  'lab-paxos.ts': 120,
  'moving-sessions.ts': 80,
  'outbox.ts': 90,
  'wide-users.ts': 70,
}

let cluster: Awaited<ReturnType<typeof startCluster>>
before(async () => {
  cluster = await startCluster(3)
})
after(() => cluster?.close())

for (const [name, shows] of Object.entries(EXAMPLES))
  test(`example ${name}`, async () => play(name, shows, cluster.endpoints))

test('every example is short, and has a test', () => {
  const folder = join(repository(), 'examples')
  const files = readdirSync(folder).filter((file) => !['command.ts', 'endpoints.ts', 'helpdesk'].includes(file))
  assert.deepEqual(
    files.toSorted(),
    [...Object.keys({ ...EXAMPLES, ...LAB_EXAMPLES }), ...TESTED_ELSEWHERE].map((name) => `${name}.ts`).toSorted(),
  )
  for (const file of files) {
    const lines = readFileSync(join(folder, file), 'utf8').split('\n').length
    assert.ok(lines <= (LONGER[file] ?? MAX_LINES), `${file} has ${lines} lines`)
  }
})
