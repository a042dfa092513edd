/**
 * A tamper-evident audit log. The auditor runs a notary that signs every entry, and the customer keeps an inclusion
 * proof. The administrator, who controls the cluster, rewrites the log and is caught.
 */
import { spawn, spawnSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { Skein } from 'skein/client'
import { openNotary, verifyProof } from 'skein/proof'
import { endpoints } from './endpoints.ts'

const space = 'example-audit'
const client = Skein.connect({ endpoints })
const trail = client.space(space)
// A proof reveals hashes of other entries. The salt prevents guessing their content.
const entries = ['ann may pay 100', 'bob may pay 100', 'eve has left'].map((what) => `${what} (${randomUUID()})`)

async function write(list: readonly string[]): Promise<number[]> {
  await client.spaces.create(space)
  const revisions: number[] = []
  for (const [i, entry] of list.entries()) revisions.push((await trail.put(`entry/${i}`, entry)).revision)
  return revisions
}

// The auditor's machine.
const directory = mkdtempSync(join(tmpdir(), 'notary-'))
const skein = fileURLToPath(new URL('dist/src/cli/main.js', import.meta.resolve('skein/package.json')))
const about = ['--dir', directory, '--space', space, '--endpoints', endpoints.join(','), '--json']
const revisions = await write(entries)
const auditor = spawn(process.execPath, [skein, 'notary', 'run', '--listen', '127.0.0.1:0', ...about])
const [ready] = (await once(createInterface(auditor.stdout), 'line')) as [string]
const { url, key } = JSON.parse(ready) as { url: string; key: string }

// The customer asks for a proof, and keeps it.
const change = { key: 'entry/1', value: entries[1], revision: revisions[1] ?? 0 }
const proof = await openNotary({ url, key }).prove(change)
console.log(`customer: has a proof of ${JSON.stringify(change.value?.slice(0, 15))}`)

// The administrator rewrites the log at the same revisions, changing one entry.
await client.spaces.delete(space)
await write(entries.with(1, 'bob may pay 900'))
console.log(`administrator: the trail says "${new TextDecoder().decode((await trail.get('entry/1'))?.value)}"`)

await verifyProof(proof, change, [key])
console.log('customer: the proof still holds')
const check = spawnSync(process.execPath, [skein, 'notary', 'audit', ...about], { encoding: 'utf8' })
const { differences } = JSON.parse(check.stdout) as { differences: { key: string }[] }
console.log(`auditor: ${differences.map((one) => one.key).join(', ')} is not as it was signed`)

auditor.kill()
await once(auditor, 'exit')
await client.spaces.delete(space)
client.close()
rmSync(directory, { recursive: true })
