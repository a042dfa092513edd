/** The console's home view: verdict, key figures, metrics and incidents, spaces and servers. */
import type { JSX } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { HOME } from './cluster.ts'
import { DeadJobNotice, useQueueSummary } from './dead-job-notice.tsx'
import { EventHistory, useEventHistory } from './event-history.tsx'
import { escapeText } from './escape.ts'
import { KeyMetrics } from './key-figures.tsx'
import { usePage } from './page.tsx'
import { usePoll } from './poll.ts'
import { Scaling } from './scaling.tsx'
import { Servers } from './servers.tsx'
import { PollResult } from './poll-result.tsx'
import { Spaces } from './spaces.tsx'
import { type Survey, surveyCluster } from './survey.ts'
import { HealthLoading, HealthSummary } from './health-summary.tsx'

export function Overview(): JSX.Element {
  const { cluster } = usePage()
  const last = useRef<Survey | undefined>(undefined)
  const look = async (_client: unknown, _signal: AbortSignal, show: (survey: Survey) => void): Promise<Survey> => {
    const found = await surveyCluster(cluster, last.current, show)
    last.current = found
    return found
  }
  const lately = useEventHistory()
  const survey = usePoll(look, [], { times: 2 })
  const queues = useQueueSummary()
  // A problem is reported at once, but an all-clear waits for the dead-letter queues.
  const hasVerdict = ({ isWhole, health }: Survey): boolean =>
    isWhole && (health.findings.length > 0 || (queues.value ?? queues.problem) !== undefined)
  const up = survey.value?.up.join()
  // The incidents must not lag behind the verdict when a server goes down or returns.
  useEffect(() => {
    if (lately.known !== undefined) lately.refresh()
  }, [up])
  return (
    <PollResult of={survey} space={HOME}>
      {(found) => (
        <div class="stack">
          <p class="eyebrow">{escapeText(identityOf(found))}</p>
          {hasVerdict(found) ? <HealthSummary health={found.health} known={lately.known} /> : <HealthLoading />}
          <DeadJobNotice queues={queues.value?.deadLetters ?? []} />
          <KeyMetrics survey={found} atMs={survey.atMs ?? 0} record={lately.known?.record} jobs={queues.value?.jobs} />
          <EventHistory {...lately} />
          <Spaces survey={found} uptimes={lately.uptimes} cuts={lately.splits} />
          <Servers survey={found} />
          <Scaling />
        </div>
      )}
    </PollResult>
  )
}

/** The cluster id in hex, as etcd shows it, and the servers' versions. */
function identityOf({ health }: Survey): string {
  const statuses = health.cluster.probes.flatMap(({ status }) => status ?? [])
  const id = statuses[0]?.header?.clusterId.toString(16) ?? ''
  const versions = new Set(statuses.flatMap(({ skeinVersion }) => skeinVersion ?? []))
  return `Cluster ${id} · Skein ${[...versions].toSorted().join(', ')}`
}
