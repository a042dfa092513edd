/** The time without writes after the leader crashes or hangs, against etcd. */
import { Skein } from '../../src/index.ts'
import { failLeader, type Fault } from '../operations/failover.ts'
import type { Bench } from '../operations/row.ts'
import { etcdVersion, startEtcd, startSkein, type Cluster } from '../cluster.ts'
import { inTurns, spreadCell, type Section } from './section.ts'

const FAULTS = { full: 5, quick: 3, smoke: 1 } as const
const SPACE = 'other'

const connect: Bench['connect'] = ({ endpoints }) => Skein.connect({ endpoints, timeoutMs: 10_000 })

export const failover: Section = {
  name: 'failover',
  title: 'Failover',
  async measure(effort) {
    const version = await etcdVersion()
    const [skein, etcd] = [await startSkein(3), await startEtcd(3)]
    const client = connect(skein)
    await client.spaces.create(SPACE)
    client.close()
    const cases: readonly (readonly [Cluster, Fault])[] = [
      [skein, { signal: 'SIGKILL' }],
      [etcd, { signal: 'SIGKILL' }],
      [skein, { signal: 'SIGKILL', space: SPACE }],
      [etcd, { signal: 'SIGSTOP' }],
      [skein, { signal: 'SIGSTOP' }],
    ]
    const times = await inTurns(cases, FAULTS[effort], async ([cluster, fault]) => failLeader(cluster, connect, fault))
    const [killed = '', etcdKilled = '', spaceKilled = '', etcdStopped = '', stopped = ''] = times.map(spreadCell)
    return {
      peers: [version],
      about: `From the fault until a write is acknowledged, ${FAULTS[effort]} times each. Three members with default \
timeouts; a new put starts every 20 ms. A killed process closes its connections, which Skein can use to elect early. A \
stopped one is silent, like a machine that loses power.`,
      table: [
        ['failover, ms: median (range)', 'Skein', 'etcd'],
        ['`kill -9`, space `default`', killed, etcdKilled],
        ['`kill -9`, another space', spaceKilled, 'no spaces'],
        ['`kill -STOP`, space `default`', stopped, etcdStopped],
      ],
    }
  },
}
