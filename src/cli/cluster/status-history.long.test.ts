/** Tests `skein status --since` on real processes. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { freePortRange, skein, startCluster, statusWith, temporaryDirectory, untilTrue } from '../cli.testkit.ts'

const QUIET = /No server was down, and every space accepted writes throughout\./

type Event = { readonly until?: string; readonly outage: boolean; readonly text: string }

test('status --since lists an outage while it lasts and afterwards, but not in a later period', async (context) => {
  const temporary = temporaryDirectory()
  const at = ['--data', join(temporary.path, 'data')]
  const cluster = await startCluster(['--servers', '3', '--port', String(await freePortRange(3)), ...at])
  context.after(async () => {
    cluster.child.kill('SIGTERM')
    await cluster.ended()
    await temporary.remove()
  })
  const succeed = async (...words: string[]): Promise<string> => {
    const { code, stdout, stderr } = await skein([...words, ...at])
    assert.equal(code, 0, stderr)
    return stdout
  }
  await succeed('put', 'before', 'the outage')
  // A new server records nothing until it knows its peers' clocks, so one that is killed earlier is not in the history.
  await untilTrue('S1 knows that every server has started', async () => {
    const events = await readFile(join(temporary.path, 'data', 'S1', 'past.events'), 'utf8').catch(() => '')
    return events.match(/"type":"started"/g)?.length === 3
  })

  for (const name of ['S2', 'S3']) await succeed('kill', name)
  const during = await statusWith(/until now nothing could be written to default/, ['--since', '1h', ...at])
  assert.equal(during.code, 4)
  assert.doesNotMatch(during.stdout, QUIET)
  assert.match(during.stdout, /This is what the others know: S2, S3 did not answer\./)

  for (const name of ['S2', 'S3']) await succeed('restart', name)
  await statusWith(/^(?![^]*until now)[^]*because S[23] and S[23] were killed/, ['--since', '1h', ...at])
  const { events } = JSON.parse(await succeed('status', '--since', '1h', '--json')) as { readonly events: Event[] }
  const outages = events.filter(({ text }) => text.includes('were killed'))
  assert.deepEqual(
    outages.map(({ outage, until }) => [outage, typeof until]),
    [[true, 'string']],
  )

  // A period that begins now has no room for a stall of a busy machine.
  assert.match(await succeed('status', '--since', '0s'), QUIET)
})
