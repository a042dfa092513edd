/** No import cycles, so that each file can be read before its users. Type imports count too. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { importsOf, isTest, readSources, repository, resolvePath, source, type Source } from './sources.ts'

/** Returns one path of imports for each back edge that a depth-first search finds. */
function findCycles(sources: readonly Source[]): string[] {
  const targetsOf = (from: Source): string[] =>
    importsOf(from).map(({ specifier }) => resolvePath(from.path, specifier))
  const graph = new Map(sources.map((one) => [one.path, new Set(targetsOf(one))]))
  const visited = new Set<string>()
  const visit = (path: string, trail: readonly string[]): string[] => {
    if (trail.includes(path)) return [[...trail.slice(trail.indexOf(path)), path].join(' > ')]
    if (visited.has(path)) return []
    visited.add(path)
    return [...(graph.get(path) ?? [])].flatMap((target) => visit(target, [...trail, path]))
  }
  return [...graph.keys()].flatMap((path) => visit(path, []))
}

test('the source and the pages have no import cycle', () => {
  const sources = readSources(repository()).filter(({ path }) => /^(?:src|web)\//.test(path) && !isTest(path))
  assert.ok(sources.length > 400, 'the sources were found')
  assert.deepEqual(findCycles(sources), [], 'move what both files need, often a type, to a third one')
})

test('a cycle is found through type imports and re-exports, without the files that only lead to it', () => {
  const sources = [
    source('src/raft/e.ts', "import { a } from './a.ts'"),
    source('src/raft/a.ts', "import type { B } from './deep/b.ts'"),
    source('src/raft/deep/b.ts', "export { c } from '../c.ts'"),
    source('src/raft/c.ts', "import { a } from './a.ts'\nimport { d } from './d.ts'"),
    source('src/raft/d.ts', ''),
  ]
  assert.deepEqual(findCycles(sources), ['src/raft/a.ts > src/raft/deep/b.ts > src/raft/c.ts > src/raft/a.ts'])
})
