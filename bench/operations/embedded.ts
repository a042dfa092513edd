/** Measures read throughput from an embedded server, through the client. */
import { join } from 'node:path'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { inParallel, VALUE, type Figure, type Row } from './row.ts'

const READS = 200_000
const IN_FLIGHT = 100

export const embedded: Row = {
  name: 'in-process',
  about: 'Skein.start in this process, one server, 100 reads at a time',
  limitSeconds: 120,
  hasPeer: false,
  async measure({ directory, embed, connect, isSmoke }) {
    const reads = isSmoke ? READS / 20 : READS
    const figures: Figure[] = []
    for (const thread of [true, false]) {
      const name = thread ? 'S1' : 'S2'
      const address = `127.0.0.1:${(await freePorts(1))[0]}`
      const server = await embed({
        name,
        thread,
        dataDirectory: join(directory, name),
        listen: address,
        cluster: [{ name, address }],
        clusterKey: new Uint8Array(32).fill(1),
      })
      const client = connect({ endpoints: [server.address] })
      await client.put('key', VALUE)
      const where = thread ? 'its own thread' : 'this thread'
      for (const serializable of [false, true]) {
        const read = (): Promise<unknown> => client.range({ key: 'key', serializable })
        await inParallel(reads / 10, IN_FLIGHT, read)
        const began = performance.now()
        await inParallel(reads, IN_FLIGHT, read)
        const perSecond = reads / ((performance.now() - began) / 1_000)
        figures.push({
          what: `${serializable ? 'serializable' : 'linearizable'} reads/s, server in ${where}`,
          value: perSecond,
        })
      }
      await server.stop()
    }
    return figures
  },
}
