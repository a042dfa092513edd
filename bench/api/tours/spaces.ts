/** The tours of available spaces, offline clients and sharded spaces. */
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { openEdge } from '../../../src/edge.ts'
import { serveDevices } from '../../../src/index.ts'
import { pause } from '../../operations/row.ts'
import { CODEC, encode, ticketsOf, type Ticket } from '../tickets.ts'
import { countOf, each, QUERIES, repeat, type ClientWalk, type Tour } from '../tour.ts'

async function createAvailable({ client, space }: ClientWalk) {
  await client.spaces.create(`${space}a`, { kind: 'available', replicas: 1 })
  return client.space(`${space}a`, { kind: 'available' })
}

export const CRDTS: Tour = {
  name: 'crdts',
  guides: ['crdts'],
  size: 100,
  async client(walk) {
    const { size, read, write } = walk
    const tickets = ticketsOf(size)
    const values = await createAvailable(walk)
    await write('put of a register', size, () => each(tickets, (one) => values.register(one.id).put(encode(one))))
    await read('get of a register', size, () => each(tickets, ({ id }) => values.register(id).get()))
    await write('add to a counter', size, () => each(tickets, ({ company }) => values.counter(company).add(1)))
    await write('add to one set', size, () => each(tickets, ({ id }) => values.set('all').add(id)))
    await write('put into one map', size, () =>
      each(tickets, (one) => values.map('map').register(one.id).put(one.title)),
    )
  },
}

export const OFFLINE: Tour = {
  name: 'offline',
  guides: ['offline-sync'],
  size: 50,
  async network(walk) {
    const { size, read, write, directory } = walk
    const allow = async () => ({ person: 'ann', write: ['ann/'] })
    const server = createServer(serveDevices(await createAvailable(walk), { allow })).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/skein/${walk.space}a`
    const token = async (): Promise<string> => (await fetch(`${url}/token`)).text()
    const open = (name: string) =>
      openEdge({ url, person: 'ann', keep: ['ann/'], token, directory: join(directory, name) })
    const writer = await open('writer')
    await write('put and send', size, async () => {
      for (const ticket of ticketsOf(size)) writer.register(`ann/${ticket.id}`).put(encode(ticket))
      while (writer.state.unsent > 0) await pause(20)
    })
    await writer.close()
    await read('first sync of a device', size, async () => {
      const reader = await open('reader')
      while (reader.names('ann/').length < size) await pause(20)
      await reader.close()
    })
    server.closeAllConnections()
    server.close()
  },
}

export const SHARDS: Tour = {
  name: 'shards',
  guides: ['sharding', 'spaces'],
  size: 100,
  async client({ client, space, size, read, write }) {
    const tickets = ticketsOf(size)
    const some = tickets.slice(0, QUERIES / 2)
    const name = `${space}s`
    const keyOf = ({ company, id }: Ticket): string => `${company}/tickets/${id}`
    await write('create four shards', 1, async () => {
      await client.spaces.createSharded(name, { splits: ['4/', '8/', 'c/'], replicas: 1 })
    })
    const view = client.space(name, { kind: 'sharded' }).with({ codec: CODEC })
    const index = view.index(['status', 'createdMs'], { under: 'tickets/' })
    await write('put', size, () => each(tickets, (one) => view.put(keyOf(one), one)))
    await read('scan', size, () => countOf(view.scan()))
    await write('transaction across shards', some.length, () =>
      each(some, (one) =>
        view.transact(async (tx) => tx.do(view.op.put(`0/${one.id}`, one), view.op.put(`f/${one.id}`, one)), {
          acrossPartitions: true,
        }),
      ),
    )
    await index.build()
    await read('page of all shards', QUERIES, () =>
      repeat(QUERIES, async () => (await index.where({ status: 'open' }).page({ limit: 10 })).entries.length),
    )
    await write('split', size, async () => void (await client.spaces.split(name, '2/')))
  },
}
