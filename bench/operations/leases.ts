/** Measures the servers' CPU use while one client keeps many leases alive. */
import { cpuMs } from '../cluster.ts'
import { inParallel, pause, type Row } from './row.ts'

const LEASES = 10_000
const TTL_SECONDS = 60
const KEPT_MS = 60_000

export const leases: Row = {
  name: 'leases',
  about: '10,000 leases of 60 s kept alive for a minute, each confirmed about three times',
  limitSeconds: 240,
  hasPeer: true,
  async measure({ start, connect, isSmoke }) {
    const cluster = await start(3)
    const client = connect(cluster)
    const count = isSmoke ? LEASES / 20 : LEASES
    const kept: Awaited<ReturnType<typeof client.grantLease>>[] = []
    await inParallel(count, 100, async () => kept.push(await client.grantLease(TTL_SECONDS)))
    const [cpuBefore, began] = [cpuMs(cluster), performance.now()]
    await pause(isSmoke ? KEPT_MS / 20 : KEPT_MS)
    const share = (cpuMs(cluster) - cpuBefore) / (performance.now() - began)
    const lost = kept.filter((lease) => lease.signal.aborted).length
    if (lost > 0) throw new Error(`${lost} leases were lost`)
    return [{ what: 'CPU of all three servers, % of one', value: share * 100, digits: 1 }]
  },
}
