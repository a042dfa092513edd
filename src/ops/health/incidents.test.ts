/** Tests the incidents derived from event history transcripts. Each line is an event: `time server event`. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HistoryEvent, HistoryEventBody } from '../../protocol/wire/index.ts'
import { mergeHistories } from './event-history.ts'
import { incidentReportOf } from './incidents.ts'

const SERVERS = ['S1', 'S2', 'S3'] as const
const NOW_S = 100

/**
 * Parses a transcript, with times and `since` in seconds. Each `started` begins a new incarnation. `silent` are the
 * servers that do not respond now.
 */
function sentences(
  transcript: string,
  silent: readonly string[] = [],
  servers: readonly string[] = SERVERS,
  nowS = NOW_S,
): readonly string[] {
  const events: HistoryEvent[] = []
  const runs = new Map<string, number>()
  for (const line of transcript.trim().split('\n')) {
    const [at = '', by = '', type = '', ...fields] = line.trim().split(/\s+/)
    if (type === 'started' || type === 'fails-to-start') runs.set(by, (runs.get(by) ?? 0) + 1)
    if (type === 'fails-to-start') continue
    const given = Object.fromEntries(fields.map((field) => field.split('=') as [string, string]))
    const ms = (name: string): object =>
      given[name] === undefined ? {} : { [`${name}Ms`]: Number(given[name]) * 1_000 }
    const news = {
      type,
      ...(given['term'] !== undefined && { term: Number(given['term']), spaces: '1' }),
      ...(given['spaces'] !== undefined && { spaces: given['spaces'] }),
      ...(given['server'] !== undefined && { server: given['server'] }),
      ...ms('since'),
      ...(given['why'] !== undefined && { why: given['why'] }),
      ...ms('alive'),
    } as unknown as HistoryEventBody
    events.push({ by, run: `${by}.${runs.get(by)}`, number: events.length, atMs: Number(at) * 1_000, ...news })
  }
  const spaces = {
    1: { name: 'default', servers },
    2: { name: 'orders', servers: SERVERS },
    3: { name: 'carts', kind: 'available' as const, servers: ['S1', 'S2'] },
  }
  const told = servers.map((name) => {
    const response = { name, nowMs: nowS * 1_000, mark: '', spaces, events: events.filter(({ by }) => by === name) }
    // The other servers also hold an unresponsive server's events.
    return [name, silent.includes(name) ? undefined : { ...response, events }] as const
  })
  const { incidents: report } = incidentReportOf(mergeHistories(new Map(told), nowS * 1_000))
  return report.toReversed().map(({ text }) => text.replaceAll('\u00a0', ' '))
}

const BEGUN = `
  1 S1 started
  1 S2 started
  1 S3 started
  2 S1 leads term=2 spaces=1-2`

test('a healthy cluster has no incidents', () => assert.deepEqual(sentences(BEGUN), []))

test('a quick failover after a leader is killed is an incident, but no outage', () => {
  const report = sentences(`${BEGUN}
    10    S2 away server=S1 since=10
    10.5  S2 leads term=3 spaces=1-2
    64    S1 started alive=9.8`)
  assert.deepEqual(report, [
    'Within 500 ms default and orders got another leader, because S1 led and was killed. S2 led from then on. S1 was back after 54 s.',
  ])
})

test('a leader that restarts at once with a slow clock adds no outage', () => {
  const [report = ''] = sentences(`${BEGUN}
    2     S2 back server=S1
    10    S2 away server=S1 since=10
    10.5  S2 leads term=3 spaces=1-2
    9.7   S1 started alive=5`)
  assert.match(report, /^Within 500 ms default and orders got another leader/)
})

test('a leader that loses its disk in a crash of all servers was up until its peers’ last heartbeat', () => {
  const [report = ''] = sentences(`${BEGUN}
    2   S2 back server=S1
    70  S1 started
    70  S2 started alive=50
    70  S3 started alive=50
    71  S2 leads term=3 spaces=1-2`)
  assert.match(report, /\b21 s\b/)
})

test('a leader that was paused through its whole term adds no outage', () => {
  const report = sentences(`${BEGUN}
    10    S1 ends term=2 spaces=1-2 since=10
    10.4  S3 leads term=4 spaces=1-2
    15    S2 leads term=3 spaces=1-2
    15    S2 ends term=3 spaces=1-2 since=15`)
  assert.deepEqual(report, [])
})

test('failed starts do not hide an outage, even if peers connected briefly', () => {
  const killed = `${BEGUN}
    10    S2 away server=S1 since=10
    10    S3 away server=S1 since=10
    10    S3 away server=S2 since=10
    10    S2 away server=S3 since=10`
  const back = `
    64    S1 started alive=9.8
    65    S1 leads term=4 spaces=1-2`
  const failed = `
    40    S2 back server=S1
    41    S2 away server=S1 since=40.9`
  assert.deepEqual(sentences(killed + failed + back), sentences(killed + back))
  assert.match(sentences(killed + back).join(), /55 s/)
})

test('a leader that reconnects, and then loses its heartbeats with the power, was up until its peers lost it', () => {
  const report = sentences(`${BEGUN}
    6     S1 back server=S2
    6.01  S2 back server=S1
    10    S2 away server=S1 since=10
    12.1  S2 leads term=4 spaces=1-2
    20    S1 started alive=3`)
  assert.match(report.join(), /^For 2\.1 s nothing could be written/)
})

test('an outage ends with the first entry that the next leader has committed', () => {
  const report = sentences(`${BEGUN}
    10    S2 away server=S1 since=10
    12.1  S2 leads term=4 spaces=1-2
    20    S1 started alive=9.8`)
  assert.deepEqual(report, [
    'For 2.1 s nothing could be written to default and orders, because S1 led and was killed. S2 led from then on. S1 was back after 10 s.',
  ])
})

test('an available space accepts writes while one replica is up', () => {
  const one = `${BEGUN}
    2     S1 serves spaces=3
    2     S2 serves spaces=3
    10    S2 stopping`
  const both = `${one}
    20    S2 started alive=10
    20.5  S2 serves spaces=3
    30    S3 away server=S1 since=30
    30.5  S3 leads term=3 spaces=1-2
    40    S3 away server=S2 since=40
    41    S3 ends term=3 spaces=1-2 since=40
    52    S1 started alive=29.8
    52.2  S1 serves spaces=3
    53.5  S3 leads term=4 spaces=1-2
    60    S2 started alive=39.9`
  assert.deepEqual(sentences(both), [
    'S2 was stopped. There was no outage. S2 was back after 10 s.',
    'For 14 s nothing could be written to default and orders, because S1 and S2 were killed, and 2 of 3 servers are needed. Writes to carts also stopped, for 12 s. S1 and S2 were back within 22 s.',
  ])
})

test('moving a replica of an available space causes no outage', () => {
  const report = sentences(`${BEGUN}
    2     S3 serves spaces=3
    8     S1 serves spaces=3
    9     S3 leaves spaces=3
    20    S2 away server=S1 since=20
    20    S3 away server=S1 since=20
    20.2  S2 leads term=3 spaces=1-2
    25    S1 started alive=19.9
    26    S1 serves spaces=3
    30    S2 serves spaces=3`)
  assert.match(report.join(), /For 6.0 s nothing could be written to carts, because S1 was killed, and there is no/)
})

test('an available space is down only while no replica has a writable disk', () => {
  const two = `${BEGUN}
    2     S1 serves spaces=3
    2     S2 serves spaces=3
    21    S1 stuck spaces=3 since=20
    25    S2 stuck spaces=3 since=24`
  const because =
    'because no running replica could persist writes, as happens when disks are full or hang, or servers are paused.'
  assert.deepEqual(sentences(two), [`For 76 s until now nothing could be written to carts, ${because}`])
  assert.deepEqual(sentences(`${two}\n30 S1 serves spaces=3`), [
    `For 6.0 s nothing could be written to carts, ${because}`,
  ])
  assert.deepEqual(sentences(`${two}\n23 S1 serves spaces=3`), [])
})

test('a stuck replica counts as having served, even if that event was dropped', () => {
  const report = sentences(`${BEGUN}
    20    S1 serves spaces=3
    50    S2 away server=S1 since=50
    50    S3 away server=S1 since=50
    60    S1 started alive=50
    60    S1 serves spaces=3
    81    S2 stuck spaces=3 since=80
    82    S2 serves spaces=3`)
  assert.doesNotMatch(report.join(), /carts/)
})

test('a replica does not stay stuck if its clock is set back', () => {
  const report = sentences(`${BEGUN}
    2     S1 serves spaces=3
    21    S1 stuck spaces=3 since=20
    18    S1 serves spaces=3`)
  assert.deepEqual(report, [])
})

test('an outage is reported even if all replicas have moved since', () => {
  const report = sentences(`${BEGUN}
    2     S3 serves spaces=3
    20    S1 away server=S3 since=20
    20    S2 away server=S3 since=20
    30    S3 started alive=20
    31    S3 serves spaces=3
    40    S1 serves spaces=3
    41    S2 serves spaces=3
    42    S3 leaves spaces=3`)
  assert.deepEqual(report, [
    'For 11 s nothing could be written to carts, because no replica was running. S3 was back after 10 s.',
  ])
})

test('a replica that left had served, even if that event was evicted', () => {
  const report = sentences(`${BEGUN}
    2     S1 serves spaces=3
    20    S2 away server=S1 since=20
    20.2  S2 leads term=3 spaces=1-2
    30    S1 started alive=20
    31    S1 serves spaces=3
    41    S2 serves spaces=3
    42    S3 leaves spaces=3`)
  assert.doesNotMatch(report.join(), /carts/)
})

test('a replica on an older version without serving events does not count as down', () => {
  const older = `${BEGUN}
    10    S1 stopping
    10    S2 leads term=3 spaces=1-2
    12    S1 started alive=10 stopped
    12.2  S1 serves spaces=3
    50    S2 away server=S1 since=50
    50    S3 away server=S1 since=50
    70    S1 started alive=50
    70.2  S1 serves spaces=3`
  const upgraded = `${older}
    80    S2 stopping
    82    S2 started alive=80
    82.2  S2 serves spaces=3`
  for (const transcript of [older, upgraded]) assert.doesNotMatch(sentences(transcript).join(), /carts/)
})

test('a lost quorum is named as the cause, and an ongoing outage is marked', () => {
  const killed = `${BEGUN}
    82    S1 away server=S2 since=82
    82    S1 away server=S3 since=82
    83    S1 ends term=2 spaces=1-2 since=82`
  assert.deepEqual(sentences(killed, ['S2', 'S3']), [
    'For 18 s until now nothing could be written to default and orders, because S2 and S3 stopped answering, and 2 of 3 servers are needed.',
  ])
  const over = `${killed}
    90    S2 started alive=81.5
    91    S1 leads term=3 spaces=1-2
    95    S3 started alive=81.5`
  assert.deepEqual(sentences(over), [
    'For 9.0 s nothing could be written to default and orders, because S2 and S3 were killed, and 2 of 3 servers are needed. S2 and S3 were back within 13 s.',
  ])
})

test('a peer’s events from an earlier incarnation say nothing about the present', () => {
  const report = sentences(
    `${BEGUN}
    5     S1 back server=S2
    82    S3 away server=S1 since=82
    82    S3 away server=S2 since=82
    90    S1 started alive=81.5`,
    ['S2'],
  )
  assert.deepEqual(report, [
    'For 18 s until now nothing could be written to default and orders, because S1 and S2 were down, and 2 of 3 servers are needed. S1 was back after 8.0 s.',
  ])
})

test('a space needs a quorum of its own replicas', () => {
  const report = sentences(
    `${BEGUN}
    1     S4 started
    1     S5 started
    10    S1 away server=S2 since=10
    10    S1 away server=S3 since=10
    11    S1 ends term=2 spaces=2 since=10
    30    S2 started alive=9.8
    31    S1 leads term=3 spaces=2
    40    S3 started alive=9.8`,
    [],
    ['S1', 'S2', 'S3', 'S4', 'S5'],
  )
  assert.deepEqual(report, [
    'For 21 s nothing could be written to orders, because S2 and S3 were killed, and 2 of 3 replicas are needed. S2 and S3 were back within 30 s.',
  ])
})

test('servers that were down one after another are no lost quorum', () => {
  const report = sentences(`${BEGUN}
    10    S1 stalled term=2 spaces=1-2 since=10
    20    S1 away server=S2 since=20
    25    S2 started alive=20
    40    S1 away server=S3 since=40
    45    S3 started alive=40
    90    S1 goes-on term=2 spaces=1-2`)
  assert.equal(report.length, 1)
  assert.match(report[0] ?? '', /because S1 led and (could not replicate writes|was partitioned)/)
})

test('a leader whose writes reach no quorum is an outage too', () => {
  const report = sentences(`${BEGUN}
    11    S1 stalled term=2 spaces=2 since=10
    14    S1 goes-on term=2 spaces=2`)
  assert.deepEqual(report, [
    'For 4.0 s nothing could be written to orders, because S1 led and could not replicate writes to a quorum.',
  ])
})

test('a stalled leader’s events are ignored after its successor took over', () => {
  const report = sentences(`${BEGUN}
    10.4  S2 leads term=3 spaces=1-2
    13    S1 stalled term=2 spaces=1-2 since=10
    13    S1 goes-on term=2 spaces=1-2
    13.1  S1 ends term=2 spaces=1-2 since=13`)
  assert.deepEqual(report, [])
})

test('a partitioned leader’s term ends when it last heard a quorum, not when it notices', () => {
  const report = sentences(`${BEGUN}
    10.2  S2 away server=S1 since=10
    10.2  S3 away server=S1 since=10
    11    S1 ends term=2 spaces=1-2 since=10
    11.5  S3 leads term=3 spaces=1-2`)
  assert.deepEqual(report, [
    'For 1.5 s nothing could be written to default and orders, because S1 led and was partitioned from other servers. S3 led from then on.',
  ])
})

test('leaders are ordered by term despite clock skew', () => {
  const report = sentences(`${BEGUN}
    20    S1 ends term=2 spaces=1-2 since=20
    19.9  S2 leads term=3 spaces=1-2`)
  assert.deepEqual(report, [])
})

test('a rolling restart is one incident', () => {
  const report = sentences(`${BEGUN}
    10 S1 stopping
    10 S1 ends term=2 spaces=1-2 since=10
    10 S2 leads term=3 spaces=1-2
    13 S1 started alive=10.1
    20 S2 stopping
    20 S2 ends term=3 spaces=1-2 since=20
    20 S3 leads term=4 spaces=1-2
    25 S2 started alive=20.1`)
  assert.deepEqual(report, ['S1 and S2 were restarted one after another, each within 4.9 s. There was no outage.'])
})

test('a server that is only unreachable from here does not count as down', () => {
  assert.deepEqual(sentences(BEGUN, ['S1']), [])
})

test('restarts during an outage do not hide it', () => {
  const report = sentences(`${BEGUN}
    11 S1 stalled term=2 spaces=1-2 since=10
    20 S2 stopping
    22 S2 started alive=20
    30 S3 stopping
    32 S3 started alive=30
    40 S1 stopping
    40 S1 ends term=2 spaces=1-2 since=10
    42 S1 started alive=40
    60 S2 leads term=3 spaces=1-2`)
  assert.match(report.join(), /For 50 s nothing could be written/)
})

test('fifty leader transfers of a thousand spaces are no incident', () => {
  const changes = Array.from({ length: 50 }, (_, i) => {
    const [atS, old, next] = [10 + i, `S${(i % 3) + 1}`, `S${((i + 1) % 3) + 1}`]
    return `${atS} ${old} ends term=${i + 2} spaces=1-1000 since=${atS}\n${atS + 0.1} ${next} leads term=${i + 3} spaces=1-1000`
  })
  assert.deepEqual(sentences(`${BEGUN}\n${changes.join('\n')}`), [])
})

test('a planned stop of all servers is no outage', () => {
  const report = sentences(`${BEGUN}
    10 S2 stopping
    10 S3 stopping
    10 S1 stopping
    10 S1 ends term=2 spaces=1-2 since=10
    70 S1 started alive=10
    70 S2 started alive=10
    70 S3 started alive=10
    71 S3 leads term=3 spaces=1-2`)
  assert.deepEqual(report, ['All servers were stopped for 61 s.'])
})

test('a server was up until any peer last heard from it, even if others were partitioned earlier', () => {
  const report = sentences(`${BEGUN}
    20    S2 away server=S1 since=20
    20.4  S2 leads term=3 spaces=1-2
    25    S3 away server=S1 since=12
    30    S1 started`)
  assert.deepEqual(report, [
    'Within 400 ms default and orders got another leader, because S1 led and was killed. S2 led from then on. S1 was back after 10 s.',
  ])
})

test('quota and corruption alarms are outages with their cause', () => {
  const report = sentences(`${BEGUN}
    10    S1 stalled term=2 spaces=1 since=9 why=quota
    40    S1 goes-on term=2 spaces=1
    50    S1 stalled term=2 spaces=2 since=49 why=damage`)
  assert.deepEqual(report, [
    'For 31 s nothing could be written to default, because the quota was reached.',
    'For 51 s until now nothing could be written to orders, because a replica was corrupt.',
  ])
})

test('a leader on an older version is no outage, but losing it is', () => {
  const upgrade = `
    1   S1 started
    1   S2 started
    2   S1 leads term=2 spaces=1-2
    10  S1 ends term=2 spaces=1-2 since=10
    10.2 S1 follows term=3 spaces=1-2 server=S3
    10.3 S2 follows term=3 spaces=1-2 server=S3`
  assert.deepEqual(sentences(upgrade), [])
  assert.deepEqual(sentences(`${upgrade}\n60 S2 leads term=5 spaces=1-2`), [])
  const lost = sentences(`${upgrade}
    40  S1 away server=S3 since=39
    40  S2 away server=S3 since=40
    45  S2 leads term=5 spaces=1-2`)
  assert.deepEqual(lost, [
    'For 5.0 s nothing could be written to default and orders, because S3 led and stopped answering. S2 led from then on.',
  ])
})

test('killing three servers one after another is one incident', () => {
  const report = sentences(`${BEGUN}
    10    S2 away server=S1 since=10
    11.5  S2 leads term=3 spaces=1-2
    14    S3 away server=S2 since=14
    40    S1 started alive=10
    41    S2 started alive=14
    42    S3 started alive=16
    43    S1 leads term=4 spaces=1
    46    S3 leads term=4 spaces=2`)
  assert.deepEqual(report, [
    'For up to 32 s nothing could be written to default and orders, because S1, S2 and S3 were killed, and 2 of 3 servers are needed. S1 and S3 led from then on. Writes to default and orders also stopped, for 1.5 s. S1, S2 and S3 were back within 30 s.',
  ])
})

test('a server that is killed before it has recorded its first start is known from its peers', () => {
  const killed = `
    1    S1 started
    1    S2 started
    1.2  S1 back server=S3
    1.2  S2 back server=S3
    1.5  S1 leads term=2 spaces=1-2
    2    S1 away server=S3 since=2
    2    S2 away server=S3 since=2`
  assert.match(sentences(killed, ['S3']).join(), /^S3 stopped answering/)
  assert.match(sentences(`${killed}\n 32 S3 started \n 32.1 S1 back server=S3`).join(), /^S3 was killed.* 30 s/)
  // A version without an event history, whose connection flaps, and which is upgraded later.
  assert.deepEqual(sentences(`${killed}\n 3 S1 back server=S3 \n 60 S3 started`), [])
  assert.deepEqual(sentences(killed), [])
})

test('followers that fail together are one incident', () => {
  const transcript = `${BEGUN}
    1     S4 started
    1     S5 started
    30    S4 started alive=10
    35    S5 started alive=12`
  assert.deepEqual(sentences(transcript, [], [...SERVERS, 'S4', 'S5']), [
    'S4 and S5 were killed. There was no outage. S4 and S5 were back within 23 s.',
  ])
})

test('a server that stays down does not merge later failures', () => {
  const transcript = `${BEGUN}
    10    S1 away server=S3 since=10
    1001  S1 ends term=2 spaces=1-2 since=1000
    1020  S2 started alive=1000
    1021  S1 leads term=3 spaces=1-2
    2001  S1 ends term=3 spaces=1-2 since=2000
    2030  S2 started alive=2000
    2031  S1 leads term=4 spaces=1-2
    3000  S3 started alive=10`
  const because = 'because S3 and S2 were killed, and 2 of 3 servers are needed.'
  assert.deepEqual(sentences(transcript, [], SERVERS, 4_000), [
    'S3 was killed. S3 was back after 50 min.',
    `For 21 s nothing could be written to default and orders, ${because} S2 was back after 20 s.`,
    `For 31 s nothing could be written to default and orders, ${because} S2 was back after 30 s.`,
  ])
})

test('short stalls are folded into one incident, and a long, late or ongoing one is not', () => {
  const stall = (fromS: number, lengthS: number, space = 1): string =>
    `${fromS + 1} S1 stalled term=2 spaces=${space} since=${fromS}\n${fromS + lengthS} S1 goes-on term=2 spaces=${space}`
  const short = Array.from({ length: 90 }, (_, i) => stall(10 + i * 20, i === 7 ? 4 : 1.5, (i % 2) + 1))
  const ongoing = '3998 S1 stalled term=2 spaces=1 since=3997'
  const transcript = [BEGUN, ...short, stall(1_900, 28), stall(3_900, 2), ongoing].join('\n')
  const cause = 'S1 led and could not replicate writes to a quorum.'
  assert.deepEqual(sentences(transcript, [], SERVERS, 4_000), [
    `Writes to default and orders stalled 90 times within 30 min, for up to 4.0 s. Each time ${cause}`,
    `For 28 s nothing could be written to default, because ${cause}`,
    `For 2.0 s nothing could be written to default, because ${cause}`,
    'For 3.0 s until now nothing could be written to default, because S1 led and did not answer in time.',
  ])
})

test('a failed start hides no outage if the heartbeat is lost too', () => {
  const report = sentences(`${BEGUN}
    20  S2 away server=S1 since=20
    29  S1 fails-to-start
    29  S2 back server=S1
    29.5 S2 away server=S1 since=29.5
    30  S1 started
    30  S2 leads term=3 spaces=1-2`)
  assert.match(report.join(), /For 10 s nothing could be written/)
})

test('a connection that a restarted peer has not recorded belongs to no earlier incarnation', () => {
  const [outage] = sentences(`${BEGUN}
    2 S2 back server=S1
    15 S1 started alive=6
    15 S2 started alive=6
    15 S3 started alive=6
    15.5 S1 leads term=3 spaces=1-2
    16.2 S2 away server=S1 since=16`)
  assert.match(outage ?? '', /^For 9\.5 s nothing could be written/)
})

test('a first connection that a peer has not recorded does not outlast the next start', () => {
  const [outage] = sentences(`${BEGUN}
    15 S1 started alive=6
    15.5 S1 leads term=3 spaces=1-2
    16.2 S2 away server=S1 since=16`)
  assert.match(outage ?? '', /^For 9\.5 s nothing could be written/)
})
