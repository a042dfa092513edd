/**
 * Validates and serializes a bucket's lifecycle configuration. `r/BUCKET` keeps the submitted structure, because
 * clients diff what they read against what they wrote. A new rule is applied exactly or rejected.
 */
import { err, ok, type Result } from '../../../platform/base/index.ts'
import { s3Error, type S3Error } from '../errors.ts'
import { schemaViolation, type XmlSchema } from '../xml-schema.ts'
import { childOf, isWritable, readXml, xmlOf, type Element, type Tree } from '../xml.ts'
import { CONDITIONS, conditionsOf, hasOuterConditions, isUnreadable, prefixesOf, withOneFilter } from './filter.ts'
import { hasSizeFilter, ruleOf, textOf } from './rules.ts'

const MAX_RULES = 1_000
const MAX_ID_LENGTH = 255
const NAME = 'LifecycleConfiguration'
const ACTIONS: readonly string[] = ['Expiration', 'NoncurrentVersionExpiration', 'AbortIncompleteMultipartUpload']

const SHAPE: XmlSchema = {
  children: {
    [NAME]: ['Rule'],
    Rule: ['ID', 'Status', 'Prefix', 'Filter', ...ACTIONS],
    Filter: ['And', ...CONDITIONS],
    And: CONDITIONS,
    Expiration: ['Days', 'Date', 'ExpiredObjectDeleteMarker'],
    NoncurrentVersionExpiration: ['NoncurrentDays', 'NewerNoncurrentVersions'],
    AbortIncompleteMultipartUpload: ['DaysAfterInitiation'],
  },
  repeated: ['Rule'],
}

const invalid = (message: string): Result<never, S3Error> => s3Error('InvalidArgument', message)

/** Validates submitted lifecycle rules and assigns missing ids. Returns the XML to store. */
export function readRules(bytes: Uint8Array, random: () => string): Result<Uint8Array, S3Error> {
  const xml = readXml(bytes)
  if (!xml.ok) return xml
  const { name, children: rules } = xml.value
  if (name !== NAME || rules.length === 0 || rules.length > MAX_RULES)
    return s3Error('MalformedXML', `The body must be a ${NAME} with 1 to ${MAX_RULES} rules.`)
  const violation = schemaViolation(xml.value, SHAPE)
  if (violation !== undefined) return err(violation)
  const named = rules.map((rule) => (textOf(rule, 'ID') ? rule : withId(rule, random())))
  const ids = named.map((rule) => textOf(rule, 'ID') ?? '')
  if (ids.some((id) => id.length > MAX_ID_LENGTH))
    return invalid(`The id of a lifecycle rule is longer than ${MAX_ID_LENGTH} characters.`)
  if (new Set(ids).size < ids.length) return invalid('Two lifecycle rules have the same id.')
  for (const rule of named) {
    const checked = validate(rule)
    if (!checked.ok) return checked
  }
  return ok(xmlOf(NAME, named.map(withOneFilter).map(treeOf)))
}

const withId = (rule: Element, id: string): Element => ({
  ...rule,
  children: [{ name: 'ID', text: id, children: [] }, ...rule.children.filter(({ name }) => name !== 'ID')],
})

/** Converts a rule's XML for storage, trimming text: white space is significant only in `Prefix`. */
const treeOf = ({ name, text, children }: Element): Tree[number] => [
  name,
  children.length > 0 ? children.map(treeOf) : name === 'Prefix' ? text : text.trim(),
]

/** Rejects a lifecycle rule that is contradictory or partly ineffective. */
function validate(element: Element): Result<void, S3Error> {
  const read = ruleOf(element)
  if (!read.ok) return read
  const rule = read.value
  const prefixes = prefixesOf(element)
  if (prefixes.length > 1) return s3Error('MalformedXML', 'A rule must not have two different prefixes.')
  if (!prefixes.every(isWritable)) return invalid('A prefix must not have characters that XML 1.0 forbids.')
  if (CONDITIONS.some((name) => name !== 'Prefix' && conditionsOf(element, name).length > 1))
    return s3Error('MalformedXML', 'A rule must not have the same size limit twice.')
  if (!['true', 'false'].includes(textOf(childOf(element, 'Expiration'), 'ExpiredObjectDeleteMarker') ?? 'false'))
    return s3Error('MalformedXML', 'ExpiredObjectDeleteMarker must be true or false.')
  if (rule.newerNoncurrentVersions > 0 && rule.noncurrentDays === undefined)
    return s3Error('MalformedXML', 'NewerNoncurrentVersions has no effect without NoncurrentDays.')
  if (rule.sizes[1] - rule.sizes[0] <= 1) return invalid('No object has a size within the limits of the rule.')
  if (hasSizeFilter(rule) && (rule.uploadDays !== undefined || rule.expiresMarkers))
    return s3Error('InvalidRequest', 'A size filter cannot select incomplete uploads or delete markers.')
  const hasAction = ACTIONS.some((name) => (childOf(element, name)?.children.length ?? 0) > 0)
  return hasAction || !rule.isOn ? ok() : s3Error('InvalidRequest', 'An enabled rule has no effect without an action.')
}

const storedElements = (stored: Uint8Array | undefined): readonly Element[] => {
  const xml = stored === undefined ? undefined : readXml(stored)
  return xml?.ok === true ? xml.value.children : []
}

/** Returns warnings, by rule id, for rules stored by an older release that do not behave as written. */
export function storedFlaws(stored: Uint8Array | undefined): ReadonlyMap<string, string> {
  const flaws = new Map<string, string>()
  for (const element of storedElements(stored)) {
    const id = textOf(element, 'ID') ?? ''
    const flaw = flawOf(withId(element, id))
    if (flaw !== undefined) flaws.set(id, flaw)
  }
  return flaws
}

function flawOf(element: Element): string | undefined {
  if (isUnreadable(element)) return 'Its filter is malformed, so the rule is not applied.'
  const checked = validate(element)
  const rejected = schemaViolation(element, SHAPE) ?? (checked.ok ? undefined : checked.error)
  const ambiguous = hasOuterConditions(element)
    ? `It has two prefixes or filters; the prefix ${JSON.stringify(prefixesOf(element)[0] ?? '')} applies.`
    : undefined
  return [ambiguous, rejected?.message].filter((text) => text !== undefined).join(' ') || undefined
}

/** The id of the lifecycle rule that `skein bucket versions` manages. */
export const VERSIONS_RULE_ID = 'skein-versions'
const UPLOAD_DAYS = 7

/** Upserts the `skein-versions` rule: expire noncurrent versions after `days`, and remove expired delete markers. */
export function withVersionsRule(stored: Uint8Array | undefined, days: number): Uint8Array {
  const others = storedElements(stored).filter((rule) => textOf(rule, 'ID') !== VERSIONS_RULE_ID)
  const versionsRule: Tree[number] = [
    'Rule',
    [
      ['ID', VERSIONS_RULE_ID],
      ['Status', 'Enabled'],
      ['Filter', [['Prefix', '']]],
      ['Expiration', [['ExpiredObjectDeleteMarker', true]]],
      ['NoncurrentVersionExpiration', [['NoncurrentDays', days]]],
      ['AbortIncompleteMultipartUpload', [['DaysAfterInitiation', UPLOAD_DAYS]]],
    ],
  ]
  return xmlOf(NAME, [...others.map(treeOf), versionsRule])
}
