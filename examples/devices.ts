/**
 * Offline sync through an application's own server, which authorises its users' devices: here Ann's and Bob's phones.
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { serveDevices, Skein } from 'skein/client'
import type { Edge } from 'skein/edge'
import { openEdge } from 'skein/edge'
import { endpoints } from './endpoints.ts'

const SPACE = 'example-notes'
await using client = Skein.connect({ endpoints })
const existing = await client.spaces.list()
if (existing.every(({ name }) => name !== SPACE)) await client.spaces.create(SPACE, { kind: 'available' })

// A real application would authenticate the user by a session. This one trusts a header.
const devices = serveDevices(client.space(SPACE, { kind: 'available' }), {
  allow({ headers: { 'x-person': person } }) {
    return typeof person === 'string' ? { person, write: [`user/${person}/`, 'team/'] } : undefined
  },
})
const server = createServer(devices)
await new Promise<void>((resolve) => void server.listen(0, '127.0.0.1', resolve))
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/skein/notes`

const directory = mkdtempSync(join(tmpdir(), 'skein-example-'))
const open = async (person: string): Promise<Edge> =>
  openEdge({
    url,
    person,
    keep: [`user/${person}/`, 'team/'],
    token: async () => (await fetch(`${url}/token`, { headers: { 'x-person': person } })).text(),
    directory: join(directory, person),
  })
const [ann, bob] = [await open('ann'), await open('bob')]

const plan = bob.register('team/plan')
const seen = new Promise<void>((resolve) => {
  bob.subscribe(() => {
    if (plan.value !== undefined) resolve()
  })
})
await ann.register('team/plan').put('to Bergen by train').sent
await seen
console.log(`bob reads: ${plan.value}`)
const diary = bob.register('user/ann/diary').put('I was here')
await diary.sent.catch((error: Error) => console.log(`bob may not write for ann: ${error.message}`))

await Promise.all([ann.close(), bob.close()])
rmSync(directory, { recursive: true })
server.closeAllConnections()
server.close()
await client.spaces.delete(SPACE)
