/** Measures event throughput to many watchers of one prefix. */
import { inParallel, VALUE, type Row } from './row.ts'

const WATCHERS = 1_000
const PUTS = 500

export const watchers: Row = {
  name: 'watchers',
  about: '1,000 watchers of one prefix on one client, 500 puts, 16 at a time',
  limitSeconds: 180,
  hasPeer: true,
  async measure({ start, connect, isSmoke }) {
    const client = connect(await start(3))
    const puts = isSmoke ? PUTS / 20 : PUTS
    const watches = Array.from({ length: WATCHERS }, () => client.watch({ prefix: 'watched/' }))
    await Promise.all(watches.map((watch) => watch.started))
    const began = performance.now()
    const reading = watches.map(async (watch) => {
      let own = 0
      for await (const { events } of watch) if ((own += events.length) >= puts) return own
      return own
    })
    await inParallel(puts, 16, (i) => client.put(`watched/${i}`, VALUE))
    const delivered = (await Promise.all(reading)).reduce((sum, own) => sum + own, 0)
    if (delivered !== puts * WATCHERS) throw new Error(`${delivered} events were delivered, not ${puts * WATCHERS}`)
    return [
      { what: 'events a second, all watchers together', value: delivered / ((performance.now() - began) / 1_000) },
    ]
  },
}
