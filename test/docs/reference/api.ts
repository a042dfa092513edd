/** docs/reference/api.md and the pages under docs/reference/api/, from the declarations of the entry points. */
import type { Node } from 'oxc-parser'
import type { ApiMember, Declaration } from './declarations.ts'
import { apiMembersOf, bodiesOf, docBefore, exportsOf, flatten, isType, mentionedBy } from './declarations.ts'
import { code, page, table } from './markdown.ts'

type Topic = {
  readonly file: string
  readonly title: string
  readonly entry: 'index' | 'edge' | 'live' | 'proof' | 'lab'
  /** The source files whose declarations belong here, unless an earlier topic has them. */
  readonly paths: RegExp
}

const TOPICS: readonly Topic[] = [
  {
    file: 'client',
    title: 'Connecting, options and errors',
    entry: 'index',
    paths:
      /^src\/(?:index|client\.ts|client\/(?:interface|base\/(?:types|bytes)|rpc)|platform\/(?:world|base\/failure))/,
  },
  { file: 'tables', title: 'Tables', entry: 'index', paths: /^src\/client\/tables/ },
  {
    file: 'indexes',
    title: 'Indexes and live queries',
    entry: 'index',
    paths: /^src\/client\/(?:keys\/indexes|base\/event-stream)/,
  },
  {
    file: 'keys',
    title: 'Keys, views, transactions and leases',
    entry: 'index',
    paths: /^src\/client\/(?:keys|watches|leases|undo|store-calls|base\/(?:following|lease|codec|standard-schema))/,
  },
  {
    file: 'coordination',
    title: 'Locks, elections, counters, rate limits and sessions',
    entry: 'index',
    paths: /^src\/client\/(?:locks|primitives|coordination-calls|base\/wait-scope)/,
  },
  { file: 'queues', title: 'Job queues', entry: 'index', paths: /^src\/(?:client|protocol\/wire)\/queue/ },
  { file: 'spaces', title: 'Spaces', entry: 'index', paths: /^src\/client\/(?:spaces|sharded|available)/ },
  { file: 'etcd', title: 'etcd’s messages', entry: 'index', paths: /^src\/protocol\/etcd/ },
  { file: 'administration', title: 'Buckets, users and members', entry: 'index', paths: /^src\/(?:client|protocol)/ },
  { file: 'server', title: 'The embedded server', entry: 'index', paths: /^/ },
  { file: 'edge', title: 'Offline clients', entry: 'edge', paths: /^/ },
  { file: 'live', title: 'Live pages in a browser', entry: 'live', paths: /^/ },
  { file: 'proof', title: 'Merkle proofs', entry: 'proof', paths: /^/ },
  { file: 'lab', title: 'Simulation and history checking', entry: 'lab', paths: /^/ },
]

type Item = { readonly name: string; readonly declaration: Declaration; readonly topic: Topic }

const ITEMS = new Map<Declaration, Item>()
for (const topic of TOPICS) {
  const exported = [...exportsOf(`src/${topic.entry}.ts`)].sort(([a], [b]) => a.localeCompare(b, 'en'))
  for (const [name, declaration] of exported)
    if (!ITEMS.has(declaration) && topic.paths.test(declaration.module.path))
      ITEMS.set(declaration, { name, declaration, topic })
}

const itemsOf = (topic: Topic): readonly Item[] => [...ITEMS.values()].filter((item) => item.topic === topic)

/** A value's heading differs from a type's, because anchors ignore case: `sessionStore` and `SessionStore`. */
const headingOf = ({ name, declaration }: Item): string => (isType(declaration) ? name : `${name} (value)`)

const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\w -]/g, '')
    .replaceAll(' ', '-')

/** What users call a type's methods on, where that is neither `client` nor the type's name in lower case. */
const RECEIVERS: Readonly<Record<string, string>> = {
  Skein: 'Skein',
  SkeinError: 'SkeinError',
  UserCalls: 'client.users',
  ScalingCalls: 'client.scaling',
  Maintenance: 'client.maintenance',
  SingleObjectCalls: 'client.buckets',
  TableQuery: 'query',
  TableOperations: 'table.op',
  PerTenantTable: 'table',
  TableMigrations: 'table',
  JobQueue: 'queue',
  Schedules: 'queue.schedules',
  Operations: 'view.op',
  Held: 'lock',
  EmbeddedServer: 'server',
  ServerHandle: 'server',
  Relations: 'when.value',
  AvailableValues: 'space',
}

function receiverOf(type: string): string {
  if (type.endsWith('Options')) return type
  return RECEIVERS[type] ?? (type.endsWith('Calls') ? 'client' : type.charAt(0).toLowerCase() + type.slice(1))
}

/** Anchors ignore case and dots, so `queue.settings` needs a suffix to differ from `QueueSettings`. */
function methodHeadingOf({ name: type, topic }: Item, name: string): string {
  const heading = `${receiverOf(type)}.${name}`.replace('.[', '[')
  return itemsOf(topic).some((item) => anchorOf(headingOf(item)) === anchorOf(heading))
    ? `${heading} (method)`
    : heading
}

const link = (text: string, { file }: Topic, heading: string, folder = ''): string =>
  `[${code(text)}](${folder}${file}.md#${anchorOf(heading)})`

const codeBlock = (lines: readonly string[]): string => ['```ts', ...lines, '```'].join('\n')

/** Returns source text without its doc comments and its first line's indentation. */
function sourceOf({ module: { text } }: Declaration, start: number, end: number): string {
  const indentation = /^ */.exec(text.slice(text.lastIndexOf('\n', start) + 1))?.[0] ?? ''
  return text
    .slice(start, end)
    .replaceAll(/^ *\/\*\* @internal.*\*\/\n.*\n/gm, '')
    .replaceAll(/^ *\/\*\*[^]*?\*\/\n/gm, '')
    .replaceAll(`\n${indentation}`, '\n')
    .replace(/^async /, '')
    .replace(/[\s;]+$/, '')
}

/** Returns a declaration or member as a `.d.ts` file has it, with `…` for the members that are listed separately. */
function signatureOf(of: Declaration, node: Node, listsMembers: boolean): string {
  if (node.type === 'FunctionDeclaration') return sourceOf(of, node.start, node.body?.start ?? node.end)
  if (node.type === 'MethodDefinition') return sourceOf(of, node.start, node.value.body?.start ?? node.end)
  let { start, end } = node
  if (node.type === 'VariableDeclarator' && node.id.typeAnnotation) end = node.id.typeAnnotation.end
  else if (node.type === 'VariableDeclarator' && node.init?.type === 'ArrowFunctionExpression')
    return `const ${sourceOf(of, start, node.init.body.start)} …`
  let signature = node.type === 'VariableDeclarator' ? 'const ' : ''
  for (const body of listsMembers || node.type === 'ClassDeclaration' ? bodiesOf(node) : []) {
    signature += `${of.module.text.slice(start, body.start)}{ … }`
    start = body.end
  }
  // The variants of a union keep their comments, having no sections of their own.
  return signature + (node === of.node ? of.module.text.slice(start, end) : sourceOf(of, start, end))
}

function docOf({ module }: Declaration, start: number): string {
  return docBefore(module, start).replaceAll(/^```[^]*?^```|`[^`]*`|</gm, (found) => (found === '<' ? '\\<' : found))
}

/** Returns the line that links the types in these parts of a declaration, if there are any. */
function typesIn(of: Declaration, parts: readonly Node[]): readonly string[] {
  const mentioned = new Set(parts.flatMap((part) => mentionedBy(of, part)))
  const items = [...mentioned].flatMap((one) => (one === of ? [] : (ITEMS.get(one) ?? [])))
  const links = items.map((item) => link(item.name, item.topic, headingOf(item)))
  return links.length === 0 ? [] : [`Types: ${links.join(', ')}`]
}

/** Returns the function that a member is declared as, with `typeof`. Its doc comment stands for the member's. */
export function functionBehind(of: Declaration, { node }: ApiMember): Declaration | undefined {
  const isQuery = node.type === 'TSPropertySignature' && node.typeAnnotation?.typeAnnotation.type === 'TSTypeQuery'
  return isQuery ? mentionedBy(of, node).find((one) => one.node.type === 'FunctionDeclaration') : undefined
}

/** Whether a member is plain data with a one-paragraph comment, which fits in a table's row. */
function isField(of: Declaration, member: ApiMember): boolean {
  const { node, members } = member
  const isProperty = node.type === 'TSPropertySignature' || node.type === 'PropertyDefinition'
  const isShort = !/\n\n|^- /m.test(docBefore(of.module, node.start))
  return isProperty && isShort && members.length === 0 && functionBehind(of, member) === undefined
}

function fieldRow(of: Declaration, { name, node }: ApiMember): readonly string[] {
  const type = 'typeAnnotation' in node ? node.typeAnnotation : undefined
  const source = type ? sourceOf(of, type.start + 1, type.end) : 'string'
  const inOneLine = source.replaceAll(/(?<![{,|:(\s])\n(?! *[|})])/g, ';').replaceAll(/\s+/g, ' ')
  const isOptional = 'optional' in node && node.optional === true
  return [code(isOptional ? `${name}?` : name), code(inOneLine.trim()), docOf(of, node.start).replaceAll('\n', ' ')]
}

/** Returns the members that have a section, with the overloads of each name together. */
function methodsOf(of: Declaration): ReadonlyMap<string, readonly ApiMember[]> {
  const methods = new Map<string, readonly ApiMember[]>()
  for (const member of flatten(apiMembersOf(of.module, of.node)))
    if (!isField(of, member)) methods.set(member.name, [...(methods.get(member.name) ?? []), member])
  return methods
}

function methodSection(item: Item, name: string, overloads: readonly ApiMember[]): string[] {
  const { declaration: of } = item
  const blocks = overloads.flatMap((member) => {
    const behind = functionBehind(of, member)
    const [shown, node, start] = behind ? [behind, behind.node, behind.start] : [of, member.node, member.node.start]
    const types = member.members.length > 0 ? [] : typesIn(shown, [node])
    return [codeBlock([signatureOf(shown, node, true)]), docOf(shown, start), ...types]
  })
  return [`### ${methodHeadingOf(item, name)}`, ...blocks]
}

/** Returns links to the methods of an interface, including those that it inherits. */
function methodLinks(of: Declaration): readonly string[] {
  const item = ITEMS.get(of)
  if (item === undefined || of.node.type !== 'TSInterfaceDeclaration') return []
  const parents = of.node.extends.flatMap((parent) => mentionedBy(of, parent))
  const names = [...methodsOf(of).keys()].filter((name) => /^\w+$/.test(name))
  return [...parents.flatMap(methodLinks), ...names.map((name) => link(name, item.topic, methodHeadingOf(item, name)))]
}

function section(item: Item): readonly string[] {
  const { declaration: of } = item
  // The simulator's types are many and change often, so they are shown as they are declared.
  const listsMembers = item.topic.entry !== 'lab' || of.node.type === 'VariableDeclarator'
  const head = [`## ${headingOf(item)}`, codeBlock([signatureOf(of, of.node, listsMembers)]), docOf(of, of.start)]
  if (!listsMembers) return [...head, ...typesIn(of, [of.node])]
  const fields = flatten(apiMembersOf(of.module, of.node)).filter((member) => isField(of, member))
  const rows = fields.map((field) => fieldRow(of, field))
  const methods = methodLinks(of)
  const parents = of.node.type === 'TSInterfaceDeclaration' ? of.node.extends : [of.node]
  return [
    ...head,
    ...(rows.length === 0 ? [] : [table(['Property', 'Type', 'Description'], rows)]),
    ...typesIn(of, [...parents, ...fields.map(({ node }) => node)]),
    ...(methods.length > 3 ? [`Members: ${methods.join(', ')}`] : []),
    ...[...methodsOf(of)].flatMap(([name, overloads]) => methodSection(item, name, overloads)),
  ]
}

const packageOf = ({ entry }: Topic): string => code(entry === 'index' ? 'skein' : `skein/${entry}`)

export function apiPages(): Readonly<Record<string, string>> {
  const contents = TOPICS.flatMap((topic) => [
    `## [${topic.title}](api/${topic.file}.md)`,
    `From ${packageOf(topic)}: ${itemsOf(topic)
      .map((item) => link(item.name, topic, headingOf(item), 'api/'))
      .join(', ')}`,
  ])
  const start = `Start with [\`Skein.connect\`](api/client.md#skeinconnect) and [\`Client\`](api/client.md#client). \`skein/client\` exports the same as \`skein\`, except for the embedded server.`
  const pages = TOPICS.map((topic) => {
    const blocks = [
      `Exported by ${packageOf(topic)}. See also the [index](../api.md).`,
      ...itemsOf(topic).flatMap(section),
    ]
    return [`docs/reference/api/${topic.file}.md`, page(topic.title, blocks)] as const
  })
  return { 'docs/reference/api.md': page('API reference', [start, ...contents]), ...Object.fromEntries(pages) }
}
