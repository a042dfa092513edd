/**
 * `npm run bench` compares Skein with etcd, in one run on this machine. `--quick` runs a twentieth of each load. It
 * shows that the benchmark works, and its figures mean nothing. A word chooses another benchmark:
 * - `mvcc [KEYS]`: the versioned store alone.
 * - `operations [ROW...]`: restart, failover, memory, watchers, leases and more.
 * - `lab`: the speed of the simulator.
 * - `lab scenarios [ROUNDS [NAME...]]`: how many seeds a campaign runs in an hour of processor time.
 * - `lab-check [OPERATIONS]`: the speed of judging long histories.
 * - `histogram`: the cost of an observation for /metrics.
 * - `counting [KEYS]`: the cost of counting keys, compared with etcd.
 * - `applications [JOBS [DIRECTORY]]`: queues, locks, sessions, limits and counters, compared with Redis and BullMQ.
 *   The servers are those of the built checkout in the directory, if one is given.
 * - `devices`: a device of an available space, compared with tinybase and yjs.
 * - `files [sizes | listing | others | loss] [NAMES]`: files, compared with OpenStack Swift. A listing is taken from so
 *   many names.
 * - `listings [NAMES]`: listings among a million names in a bucket.
 * - `versions [COUNT]`: listings of a name with a million versions, and of a million deleted names.
 * - `scaling [WRITES]`: what more servers bring.
 * - `wide [servers [COUNT...] | skein | redis | large [MIB] | scans]`: what they bring to one wide space, and how it
 *   compares with a Redis Cluster.
 * - `available [COUNTERS]`: an available space, compared with a strong one and Redis.
 * - `beside DIRECTORY`: this version, compared with the one whose built checkout is in that directory.
 */
import { benchApplications } from './applications/index.ts'
import { benchAvailable } from './available.ts'
import { benchCounting } from './counting.ts'
import { benchDevices } from './devices/index.ts'
import { benchBeside, benchEtcd } from './etcd.ts'
import { benchFiles } from './files/index.ts'
import { benchListings } from './files/listings.ts'
import { benchVersions } from './files/versions.ts'
import { benchHistogram } from './histogram.ts'
import { benchLab, benchScenarios } from './lab.ts'
import { benchLabCheck } from './lab-check.ts'
import { benchMvcc } from './mvcc.ts'
import { benchOperations } from './operations/index.ts'
import { SPACES } from './layouts.ts'
import { benchScaling, SIZES } from './scaling.ts'
import { benchWide } from './wide/index.ts'

const isQuick = process.argv.includes('--quick')
const [what, count, ...more] = process.argv.slice(2).filter((argument) => !argument.startsWith('--'))
if (what === 'mvcc') await benchMvcc(Number(count ?? 10_000_000))
else if (what === 'operations') await benchOperations(count === undefined ? [] : [count, ...more], isQuick)
else if (what === 'histogram') benchHistogram()
else if (what === 'counting') await benchCounting(Number(count ?? 180_000))
else if (what === 'applications') await benchApplications(Number(count ?? 4_000), isQuick, more[0])
else if (what === 'available') await benchAvailable(Number(count ?? 1_000_000), isQuick)
else if (what === 'devices') await benchDevices(isQuick)
else if (what === 'files') await benchFiles(count === undefined ? [] : [count, ...more], isQuick)
else if (what === 'listings') await benchListings(Number(count ?? (isQuick ? 20_000 : 1_000_000)))
else if (what === 'versions') await benchVersions(Number(count ?? (isQuick ? 20_000 : 1_000_000)))
else if (what === 'scaling')
  await benchScaling(SPACES, isQuick ? 1_200 : Number(count ?? 12_000), isQuick ? SIZES.slice(0, 2) : SIZES)
else if (what === 'wide') await benchWide(isQuick, count, more.map(Number))
else if (what === 'lab' && count === 'scenarios') await benchScenarios(Number(more[0] ?? 1), more.slice(1))
else if (what === 'lab') await benchLab(isQuick)
else if (what === 'lab-check') await benchLabCheck(Number(count ?? 1_000_000))
else if (what === 'beside' && count !== undefined) await benchBeside(count, isQuick)
else await benchEtcd(isQuick)
