/** Sends this server's report to the home servers that it is linked to. */
import type { GroupId } from '../../platform/base/index.ts'
import { LEVELS } from '../../platform/base/index.ts'
import type { ReplicaReport, Report, ServedReplica } from '../../protocol/wire/index.ts'
import { hasPartialView, HOME_GROUP } from '../member/index.ts'
import type { SpacesContext } from './context.ts'
import type { ReportCollector } from './reports.ts'
import { REPORT_EVERY_MS } from './reports.ts'

/** A server's load since the last report, and the part of it that each replica caused. */
export type MeasuredLoad = Report['load'] & { readonly of: (space: GroupId) => number }

export interface Reporter {
  /** Registers the source of load figures, which is called once for each report. */
  measureWith(measure: () => MeasuredLoad): void
  /** Reports early if the links have changed, since the leader takes them as evidence that a server runs. */
  look(): void
}

const NO_LOAD: MeasuredLoad = { busyShare: 0, waitMs: 0, of: () => 0 }

export function startReporter(
  { member, home, served }: SpacesContext,
  replicas: () => readonly ServedReplica[],
  collector: Pick<ReportCollector, 'onFrame'>,
): Reporter {
  const { world, self, options, directory, links, levels, transport, tasks } = member
  let measure = (): MeasuredLoad => NO_LOAD
  let last: Report | undefined
  /** The links at the last report. */
  let told = ''

  const linked = () => directory.peers.filter((id) => links.isUp(id, 'control'))
  const send = (measured: Report): void => {
    const up = linked()
    const report = {
      ...measured,
      reached: hasPartialView(member) ? up.filter((id) => directory.roleOf(id) === 'data') : [],
    }
    for (const to of directory.homeServers()) transport.send(to, { type: 'report', report })
    if (directory.roleOf(self) !== 'data') collector.onFrame(self, { type: 'report', report })
    last = measured
    told = up.join()
  }
  const measured = (): Report => {
    const { of, ...load } = measure()
    const disk = world.diskSpace?.(options.dataDirectory)
    const isKnown =
      disk !== undefined && [disk.freeBytes, disk.sizeBytes].every((n) => Number.isSafeInteger(n) && n >= 0)
    const [freeBytes, totalBytes] = isKnown ? [disk.freeBytes, disk.sizeBytes] : [0, 0]
    const reportOf = ({ space, term, leader, figures }: Omit<ServedReplica, 'name'>): ReplicaReport => ({
      space,
      term,
      leader,
      sizeBytes: figures?.sizeBytes ?? 0,
      load: of(space),
    })
    const { term, leader } = home.status()
    const own =
      member.homeReplica() === undefined
        ? []
        : [{ space: HOME_GROUP, term, leader, figures: served.homeFiguresOf(self) }]
    return { load, freeBytes, totalBytes, reached: [], replicas: [...own, ...replicas()].map(reportOf) }
  }
  tasks.begin({
    name: 'report',
    everyMs: REPORT_EVERY_MS,
    step(ended) {
      if (levels.current >= LEVELS.dataServers) send(measured())
      ended()
    },
  })
  return {
    measureWith: (given) => void (measure = given),
    look: () => (last !== undefined && hasPartialView(member) && linked().join() !== told ? send(last) : undefined),
  }
}
