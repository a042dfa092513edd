/** The workload of the scenario `sites`: the cluster is Earth, and shares an available space with a second one. */
import { startTemplate } from '../scenario-template.ts'
import { linkedSites, SITE_SPACE } from '../sites.ts'
import { insist } from './retry.ts'
import type { MixedWorkload } from './workload.ts'

/** One server at Mars keeps a seed cheap. Operators move the replicas, and their own clusters have lower numbers. */
const TEMPLATE = linkedSites({ earthReplicas: 3, marsServers: 1, firstAtMars: 301, movesReplica: false })

export const LINKED_SITES: MixedWorkload = {
  name: TEMPLATE.name,
  data: { kind: 'available', name: SITE_SPACE },
  server: TEMPLATE.server ?? {},
  start: (stage, { clients }) => ({
    ...startTemplate(TEMPLATE, stage, clients, TEMPLATE.name),
    // Restored values are new writes. With the link's marker, an agent would send them, and counters would double.
    async checkRestored({ root, name }) {
      const exchange = await insist(stage, async () => root.space(name, { kind: 'available' }).exchange())
      exchange.close()
      if (exchange.markers.length > 0) stage.problems.push(`site-marker: the restored space ${name} is still linked`)
    },
  }),
}
