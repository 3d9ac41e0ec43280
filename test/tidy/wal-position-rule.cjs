/**
 * An ESLint rule that keeps LSNs from being compared without their timeline history. It has no type
 * information, and recognizes an LSN by its name. See docs/development/decisions/024.
 */
const RAW = ['compareLsn', 'lsnToBytes'];
const LSN_NAME = /(^lsn|Lsn|_lsn)$/;
const WRAPPERS = ['ChainExpression', 'TSNonNullExpression', 'TSAsExpression'];

/** The expressions whose value `node` can have. */
function alternatives(node) {
  if (WRAPPERS.includes(node.type)) return alternatives(node.expression);
  switch (node.type) {
    case 'AwaitExpression':
    case 'SpreadElement':
      return alternatives(node.argument);
    case 'LogicalExpression':
      return [node.left, node.right].flatMap(alternatives);
    case 'ConditionalExpression':
      return [node.consequent, node.alternate].flatMap(alternatives);
    default:
      return [node];
  }
}

const isLsn = (node) =>
  alternatives(node).some((each) => LSN_NAME.test((each.property ?? each).name ?? ''));

const isCallOf = (node, name) => node?.type === 'CallExpression' && node.callee.name === name;

/** Returns `list` for `list.method(…)`. */
const receiverOf = (node) => (node.type === 'CallExpression' ? node.callee.object : undefined);

function findDefinition(node, code) {
  if (node.type !== 'Identifier') return undefined;
  let scope = code.getScope(node);
  while (scope !== null && !scope.set.has(node.name)) scope = scope.upper;
  return scope?.set.get(node.name).defs[0];
}

/** Returns the expression from which a value was taken, and whether it is a field of that. */
function traceBack(node, code) {
  if (node.type === 'MemberExpression') {
    return node.object.type === 'ThisExpression'
      ? {}
      : { from: node.object, isField: !node.computed };
  }
  const definition = findDefinition(node, code);
  if (definition === undefined) return { from: receiverOf(node) };
  const { name, node: declaration, type } = definition;
  const { parent } = name.parent.type === 'AssignmentPattern' ? name.parent : name;
  const from =
    type === 'Parameter'
      ? receiverOf(declaration.parent)
      : (declaration.init ?? declaration.parent.parent?.right);
  return { from, isField: parent.type === 'Property' };
}

/** Whether a value was read from an object that is neither `source` nor a part of it. */
function isForeign(node, source, code, wasField = false) {
  return alternatives(node).some((each) => {
    if (each.type === 'Literal' || code.getText(each) === source) return false;
    const { from, isField = false } = traceBack(each, code);
    return from == null ? wasField || isField : isForeign(from, source, code, wasField || isField);
  });
}

/** Whether the condition that contains `node` also compares timelines or terms. */
function comparesHistory(node, code) {
  let condition = node;
  while (condition.parent.type === 'LogicalExpression') condition = condition.parent;
  return /\b(timeline|term) ([!=]==|[<>]=?) /.test(code.getText(condition));
}

function findBinaryProblem(node, code) {
  const operands = [node.left, node.right];
  if (['<', '<=', '>', '>=', '-'].includes(node.operator)) {
    return operands.some(isLsn) ? 'order' : null;
  }
  const areEqualFields =
    /^[!=]==?$/.test(node.operator) &&
    operands.every((each) => isLsn(each) && isForeign(each, null, code));
  return areEqualFields && !comparesHistory(node, code) ? 'equal' : null;
}

function checkMethodCall({ callee, arguments: operands }, context) {
  const code = context.sourceCode;
  if (callee.property.name === 'localeCompare' && isLsn(callee.object)) {
    context.report({ node: callee, messageId: 'order' });
  }
  const origin = findDefinition(callee.object, code)?.node.init ?? callee.object;
  if (!isCallOf(origin, 'along')) return;
  const source = code.getText(origin.arguments[0]);
  for (const node of operands.filter((each) => isForeign(each, source, code))) {
    context.report({ node, messageId: 'foreign', data: { source } });
  }
}

module.exports = {
  meta: {
    type: 'problem',
    schema: [],
    messages: {
      raw: 'This ignores timelines. Use core/postgres/position.ts.',
      order: 'LSNs are strings without a timeline. Use core/postgres/position.ts.',
      equal: 'Equal LSNs can name different WAL. Compare their timelines too.',
      foreign: 'This LSN is not from {{source}}. Compare positions, which include the timeline.',
      invented: 'Pass the object that the LSNs were read from.',
      detached: 'Call the methods of along() directly, so that their arguments can be checked.',
    },
  },
  create(context) {
    const report = (messageId) => (node) => context.report({ node, messageId });
    return {
      [`ImportSpecifier[imported.name=/^(${RAW.join('|')})$/]`]: report('raw'),
      [`ExportSpecifier[local.name=/^(${RAW.join('|')})$/]`]: report('raw'),
      [`MemberExpression[property.name=/^(${RAW.join('|')})$/]`]: report('raw'),
      'CallExpression[callee.name=/^(along|spanOf)$/] > ObjectExpression': report('invented'),
      'VariableDeclarator[init.callee.name="along"] > ObjectPattern': report('detached'),
      'CallExpression[callee.type="MemberExpression"]': (node) => checkMethodCall(node, context),
      BinaryExpression(node) {
        const problem = findBinaryProblem(node, context.sourceCode);
        if (problem !== null) report(problem)(node);
      },
    };
  },
};
