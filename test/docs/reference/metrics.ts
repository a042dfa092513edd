/**
 * docs/reference/metrics.md, from the calls of `Metrics` in the source. A scrape would miss the metrics that appear only
 * in rare states. test/integration/metrics.long.test.ts checks the result against real servers.
 */
import assert from 'node:assert/strict'
import type { CallExpression, Node } from 'oxc-parser'
import { code, page, prose, table } from './markdown.ts'
import { descendants, nameOf, nodesOf, SOURCES, type SourceFile } from './source.ts'

export type MetricFamily = {
  readonly name: string
  readonly type: string
  readonly labels: readonly string[]
  readonly help: string
}

/** A metric belongs to the first section that matches its name. */
const SECTIONS: readonly (readonly [title: string, names: RegExp])[] = [
  ['Spaces and queues', /^skein_(space|queue|failure)_/],
  ['Object storage and backups', /^skein_(files|backup)_/],
  ['Storage', /^skein_(log|engine|disk|table_cache)_|^etcd_(disk|mvcc_db|server_quota)_/],
  ['Keys, watches and leases', /^etcd_(debugging|mvcc)_|^skein_(leases|alarms)$/],
  ['Clients and TLS', /^grpc_|^etcd_network_client_|^skein_(port|tls)_/],
  ['Peers', /^etcd_network_|^skein_(peers?|link)_/],
  ['Health and versions', /^etcd_server_health|_(version|level|info)$/],
  ['Raft', /^etcd_server_|^skein_(raft|reads|apply|snapshots)_/],
  ['Process and background tasks', /^/],
]

const isCall = (node: Node): node is CallExpression => node.type === 'CallExpression'
const typeOf = ({ callee }: CallExpression): string | undefined =>
  callee.type === 'MemberExpression'
    ? ['counter', 'gauge', 'histogram'].find((type) => type === nameOf(callee.property))
    : undefined
const stringOf = (node: Node | undefined): string | undefined =>
  node?.type === 'Literal' && typeof node.value === 'string' ? node.value : undefined

function familiesIn(file: SourceFile): readonly MetricFamily[] {
  const nodes = nodesOf(file)
  /** Returns the nearest definition of the name that `use` refers to, preferring an earlier one. */
  const definitionOf = (use: Node): Node => {
    const name = nameOf(isCall(use) ? use.callee : use.type === 'MemberExpression' ? use.property : use)
    const found = nodes.flatMap((node): Node[] => {
      if (node.type === 'VariableDeclarator' && node.init && nameOf(node.id) === name) return [node.init]
      if (node.type === 'FunctionDeclaration' && node.id?.name === name) return [node]
      return node.type === 'Property' && !node.shorthand && nameOf(node.key) === name ? [node.value] : []
    })
    return found.findLast(({ start }) => start < use.start) ?? found[0] ?? assert.fail(`${file.path}: no ${name}`)
  }
  const labelsOf = (node: Node): readonly string[] => {
    if (node.type === 'ObjectExpression')
      return node.properties.flatMap((one) =>
        one.type === 'Property' ? (nameOf(one.key) ?? []) : labelsOf(one.argument),
      )
    const object = descendants(definitionOf(node)).find(({ type }) => type === 'ObjectExpression')
    return labelsOf(object ?? assert.fail(`${file.path}: labels must come from an object literal`))
  }
  return nodes.filter(isCall).flatMap((call) => {
    const [first, second] = call.arguments
    const name = stringOf(first)
    if (name === undefined || second === undefined || !/^[a-z]+(_[a-z0-9]+)+$/.test(name)) return []
    // A plain function is a local wrapper, whose own call has the type and the labels.
    const calls = call.callee.type === 'Identifier' ? descendants(definitionOf(call)).filter(isCall) : [call]
    const added = calls.find((one) => typeOf(one) !== undefined)
    const help = stringOf(second) ?? stringOf(definitionOf(second))
    assert.ok(added !== undefined && help !== undefined, `${file.path}: ${name} has no type or no help`)
    const labels = added.arguments[3]
    return { name, type: typeOf(added) as string, labels: labels === undefined ? [] : labelsOf(labels), help }
  })
}

/** A metric that is added in several places has the union of their labels. */
function merged(all: readonly MetricFamily[]): readonly MetricFamily[] {
  const byName = new Map<string, MetricFamily>()
  for (const family of all) {
    const labels = new Set([...(byName.get(family.name)?.labels ?? []), ...family.labels])
    byName.set(family.name, { ...family, labels: [...labels] })
  }
  return [...byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
}

export const METRICS: readonly MetricFamily[] = merged(
  SOURCES.filter(({ text }) => text.includes('new Metrics(') || text.includes(': Metrics,')).flatMap(familiesIn),
)

export function metricsPage(): string {
  const sectionOf = ({ name }: MetricFamily): string | undefined => SECTIONS.find(([, names]) => names.test(name))?.[0]
  return page('Metrics', [
    'Each server exposes Prometheus metrics at `/metrics` on its port. Metrics that etcd also has use its names, types and labels, and describe the `default` space. Some appear only when they apply, such as those of TLS and queues. See [Monitoring](../operations/monitoring.md) for alerts.',
    ...SECTIONS.flatMap(([title]) => [
      `## ${title}`,
      table(
        ['Metric', 'Type', 'Labels', 'Description'],
        METRICS.filter((family) => sectionOf(family) === title).map(({ name, type, labels, help }) => [
          code(name),
          type,
          labels.join(', '),
          prose(help),
        ]),
      ),
    ]),
  ])
}
