import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/** Jdbc.java CLIENT URI TABLE: the JDBC equivalent of node.mjs. */
class Jdbc {
  public static void main(String[] arguments) throws Exception {
    List<Integer> acknowledged = new ArrayList<>();
    List<String> errors = new ArrayList<>();
    long longest = 0;
    long answeredAt = 0;
    Connection connection = null;
    for (int id = 1; System.in.available() == 0; id += 1) {
      try {
        if (connection == null || connection.isClosed()) {
          connection = DriverManager.getConnection(arguments[1]);
        }
        try (var statement = connection.prepareStatement(
            "insert into " + arguments[2] + " (client, id) values (?, ?)")) {
          statement.setString(1, arguments[0]);
          statement.setInt(2, id);
          statement.executeUpdate();
        }
        long now = System.nanoTime();
        if (answeredAt != 0) longest = Math.max(longest, now - answeredAt);
        answeredAt = now;
        acknowledged.add(id);
      } catch (SQLException error) {
        errors.add("\"" + error.getMessage().replaceAll("[\\\\\"\\n]", " ") + "\"");
      }
      Thread.sleep(10);
    }
    System.out.println("{\"acknowledged\":" + acknowledged + ",\"longestMs\":" + longest / 1e6
        + ",\"errors\":" + errors + "}");
  }
}
