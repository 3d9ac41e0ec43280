/** Checks the properties of src/core/base/reasons.ts that the compiler cannot. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import ts from 'typescript';
import { isCommandSource, isCompared, listUnionMembers, SOURCE_LITERALS } from './source-literals';

const ALERTS = join(__dirname, '../../manifests/monitoring/alerts.yml');

const commandCodes = ['CommandErrorCode', 'DoctorCode'].flatMap(listUnionMembers);
const reasons = [
  ...['ConditionReason', 'WarningReason', 'InternalErrorCode'].flatMap(listUnionMembers),
  ...commandCodes,
];
const uses = SOURCE_LITERALS.filter(({ node }) => !ts.isLiteralTypeNode(node.parent));

/** Whether a literal is an argument of `hasErrorCode`, or belongs to a list of reasons. */
function isLookedUp({ parent }: ts.Node): boolean {
  if (ts.isCallExpression(parent)) return parent.expression.getText() === 'hasErrorCode';
  return (
    ts.isArrayLiteralExpression(parent) &&
    parent.elements.every((each) => ts.isStringLiteral(each) && reasons.includes(each.text))
  );
}

describe('the list of reasons', () => {
  it('contains each reason once', () => {
    expect(reasons.filter((name, index) => reasons.indexOf(name) !== index)).to.deep.equal([]);
  });

  it('contains only reasons that the source reports', () => {
    const reported = new Set(
      uses
        .filter(({ node }) => !isCompared(node) && !isLookedUp(node))
        .map(({ node }) => node.text),
    );
    expect(reasons.filter((name) => !reported.has(name))).to.deep.equal([]);
  });

  it('lists a reason as a command error or doctor code only if no condition can report it', () => {
    const misplaced = uses
      .filter(({ path, node }) => commandCodes.includes(node.text) && !isCommandSource(path))
      .map(({ path, node }) => `${path}: ${node.text}`);
    expect(misplaced).to.deep.equal([]);
  });

  it('contains every reason by which an alert selects conditions', () => {
    const selectors = /pgswarm_cluster_condition_info\{[^}]*reason[=!~]+"([^"]*)"/g;
    const selected = [...readFileSync(ALERTS, 'utf8').matchAll(selectors)].flatMap(([, names]) =>
      names!.split('|'),
    );
    expect(selected).to.include('ServerUnavailable');
    expect(listUnionMembers('ConditionReason')).to.include.members([...new Set(selected)]);
  });
});
